/** `proa context`: saved connection settings. */
import { command, flag, InvalidValueError, optional, required } from "../../parser/command.ts";
import { text } from "../../parser/values.ts";

function newName(name: string): string {
  if (/^\w[\w.@:-]{0,252}$/.test(name)) return name;
  throw new InvalidValueError("expected a name of letters, digits and _ . @ : -");
}

const add = command({
  path: ["context", "add"],
  inSpace: true,
  summary: "Save endpoints, credentials and a space under a name",
  description:
    "Saves --endpoints, --ca, --cert, --key, --user and --space, or their variables, and PROA_PASSWORD or PROA_TOKEN. " +
    "If a user is saved without a password, commands ask for the password. The first context becomes the current one.",
  args: { name: required(newName, "the name of the context") },
  options: {
    use: flag("make it the current context"),
    replace: flag("replace an existing context of this name"),
  },
  examples: [
    {
      command: "proa context add prod -e https://host-a:5001 --cert tls/ada.crt",
      description: "with a client certificate",
    },
    {
      command: "proa context add test -e 10.0.0.1:5001 --user ada --space shop",
      description: "with a user and a space",
    },
  ],
  run: async ({ args, options }, context) => (await import("./subcommands.ts")).add({ ...args, ...options }, context),
});

const use = command({
  path: ["context", "use"],
  summary: "Set the current context",
  description: "Commands use the current context by default. Flags and variables override its settings.",
  args: { name: optional(text, "the name of the context") },
  options: { none: flag("use no context: commands go to a running demo or the default ports") },
  examples: [{ command: "proa context use prod", description: "later commands go to this cluster" }],
  run: async ({ args, options }, context) => (await import("./subcommands.ts")).use({ ...args, ...options }, context),
});

const ls = command({
  path: ["context", "ls"],
  summary: "List contexts",
  description: "An asterisk marks the current context. Passwords and tokens are never printed.",
  args: {},
  options: {},
  examples: [{ command: "proa context ls", description: "all contexts" }],
  run: async (_input, context) => (await import("./subcommands.ts")).ls(context),
});

const rm = command({
  path: ["context", "rm"],
  summary: "Remove a context",
  args: { name: required(text, "the name of the context") },
  options: {},
  examples: [{ command: "proa context rm test", description: "certificate files are kept" }],
  run: async ({ args }, context) => (await import("./subcommands.ts")).rm(args.name, context),
});

export const contextCommands = [add, use, ls, rm];
