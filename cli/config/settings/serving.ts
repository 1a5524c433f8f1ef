/** Node settings: client ports and logs. */
import { parseAllowedHost } from "../../../src/lib/hosts.ts";
import { option } from "../../parser/command.ts";
import { pathText } from "../../parser/home_path.ts";
import { choice, integer, spaceName } from "../../parser/values.ts";
import { setting, optionalSetting, switchOption } from "./setting.ts";

const logLevels = ["debug", "info", "warn", "error"] as const;
const logFormats = ["text", "json"] as const;

export const servingSettings = {
  allowedHosts: optionalSetting({
    key: "allowed_hosts",
    shape: { kind: "list" },
    sample: "kv.example.org",
    option: option(
      "names",
      hostNames,
      "host names that browsers may use for this node besides those of the members: kv.example.org,…; see docs/reference/http.md",
    ),
    toml: (names) => names.join(","),
  }),
  noUi: optionalSetting({
    key: "no_ui",
    shape: { kind: "switch" },
    sample: true,
    option: switchOption("disable the dashboard at /"),
    toml: (value) => value,
  }),
  etcdPort: optionalSetting({
    key: "etcd_port",
    shape: { kind: "integer" },
    sample: 2379,
    option: option("port", integer(1, 65_535), "also serve the etcd API on this port, usually 2379; see docs/etcd.md"),
    toml: (value) => value,
  }),
  etcdSpace: optionalSetting({
    key: "etcd_space",
    shape: { kind: "text" },
    sample: "team-a",
    option: option("name", spaceName, "the space for etcd clients that do not select one (default: default)"),
    toml: (value) => value,
  }),
  auditLog: optionalSetting({
    key: "audit.log",
    shape: { kind: "path" },
    sample: "./audit.jsonl",
    option: option(
      "file",
      pathText,
      "append a JSON line for each change of settings, users, members and leaders, and each denied request: see " +
        "docs/operating/users.md",
    ),
    toml: (value) => value,
  }),
  auditWrites: optionalSetting({
    key: "audit.writes",
    shape: { kind: "switch" },
    sample: true,
    option: switchOption("also record every key write in the audit log"),
    toml: (value) => value,
  }),
  logLevel: setting({
    key: "log_level",
    shape: { kind: "choice", words: logLevels },
    sample: "info",
    option: option("level", choice(...logLevels), "the minimum log level: debug, info, warn or error", {
      defaultText: "info",
    }),
    toml: (value) => value,
  }),
  logFormat: setting({
    key: "log_format",
    shape: { kind: "choice", words: logFormats },
    sample: "text",
    option: option("format", choice(...logFormats), "the log format: text, or json with one object per line", {
      defaultText: "text",
    }),
    toml: (value) => value,
  }),
} as const;

/** Validates each name, and returns the names as typed. */
function hostNames(value: string): readonly string[] {
  const names = value.split(/[,;]/).map((name) => name.trim());
  for (const name of names) parseAllowedHost(name);
  return names;
}
