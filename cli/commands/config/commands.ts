/** `proa config`: the settings of a node as a file. */
import { command, option, required } from "../../parser/command.ts";
import { nodeSettingFlags, resetSettingsFlag } from "../../config/setting_flags.ts";
import { text } from "../../parser/values.ts";

const check = command({
  path: ["config", "check"],
  connects: false,
  summary: "Validate a configuration file",
  description:
    "Prints each error with its line number. Exits with 2 if the file is invalid, or if a start with only this file would be refused for an unprotected port or a setting without effect.",
  args: { file: required(text, "a TOML file") },
  examples: [
    { command: "proa config check node.toml", description: "before a node is started with it" },
    { command: "proa config check node.toml --json", description: "for an editor or a script" },
  ],
});

const print = command({
  path: ["config", "print"],
  connects: false,
  summary: "Show a node's effective settings and the source of each",
  description:
    "Reads the same flags, variables, file and data directory as proa node start, without starting a node. The output is a valid " +
    "configuration file.",
  options: {
    ...nodeSettingFlags,
    resetSettings: resetSettingsFlag,
    config: option("file", text, "a TOML file", { defaultText: "$PROA_CONFIG" }),
  },
  examples: [
    { command: "proa config print --config node.toml", description: "the file, merged with variables and defaults" },
    { command: "proa config print --existing", description: "what a restart would use" },
    { command: "proa config print --id 1 --heartbeat 50ms > node.toml", description: "turn flags into a file" },
  ],
});

const schema = command({
  path: ["config", "schema"],
  connects: false,
  summary: "Print the JSON Schema of configuration files",
  examples: [{ command: "proa config schema > proa.schema.json", description: "for an editor that completes TOML" }],
});

const example = command({
  path: ["config", "example"],
  connects: false,
  summary: "Print a configuration file with every setting",
  examples: [{ command: "proa config example > node.toml", description: "a template to edit" }],
});

export const configCommands = [check, print, schema, example] as const;
