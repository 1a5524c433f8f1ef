/** The help that belongs to no command. The help pages, the manual pages and the reference are all made from these tables. */
import { environmentVariableOf, globalOptions } from "./global_options.ts";
import type { Row, Section } from "./help_layout.ts";

export const environmentRules =
  "A flag overrides a variable, and a variable overrides the saved context or the configuration file. " +
  "proa never loads .env files.";

export interface ExitStatus {
  readonly status: string;
  readonly meaning: string;
  /** What a script should do. */
  readonly action: string;
}

export const exitStatuses: readonly ExitStatus[] = [
  {
    status: "0",
    meaning: "Done, or the condition is true; also if the reader of a listing or a watch closed the pipe",
    action: "Continue",
  },
  { status: "1", meaning: "Internal error", action: "Report a bug" },
  {
    status: "2",
    meaning: "The usage or configuration is invalid, or the request can never succeed, as with an oversized value",
    action: "Fix the call",
  },
  {
    status: "3",
    meaning: "Not applied: the cluster is unreachable, overloaded, too slow, or has no leader or quorum",
    action: "Retry; that is safe",
  },
  {
    status: "4",
    meaning: "Outcome unknown: the request was sent, but no response arrived. For proa lock, the lock was lost",
    action: "Repeat with the --request-id from the message, or check the outcome first",
  },
  { status: "5", meaning: "The key or object does not exist", action: "Branch on it" },
  { status: "6", meaning: "A condition such as --if-absent or --if-rev is false", action: "Branch on it" },
  { status: "7", meaning: "A check failed, as of proa doctor or cluster status --check", action: "Alert" },
  { status: "8", meaning: "Authentication failed, or permission was denied", action: "Fix the credentials" },
  {
    status: "9",
    meaning: "A local resource failed: a busy port, a locked or foreign data directory, a full disk or a corrupt log",
    action: "Call the operator",
  },
  {
    status: "124",
    meaning: "--timeout expired in a command that waits or runs for long",
    action: "Wait again, or give up",
  },
  { status: "130, 143", meaning: "Ended by SIGINT or SIGTERM", action: "Stop" },
];

export function exitStatusRows(): readonly Row[] {
  return exitStatuses.map(({ status, meaning, action }) => [status, `${meaning}. ${action}.`]);
}

/** The variables that commands read or set. Those of the node settings follow one rule, and have one row. */
export function environmentSections(): readonly Section[] {
  const defaults = Object.keys(globalOptions).flatMap((name): readonly Row[] => {
    const variable = environmentVariableOf(name);
    const values = name === "quiet" || name === "verbose" ? ": 1 or 0" : "";
    return variable === null ? [] : [[variable, `the default for --${name}${values}`]];
  });
  return [
    { title: "Global options", rows: defaults },
    {
      title: "Credentials",
      rows: [
        ["PROA_CONNECTION", "the content of a file from proa context export, or its base64; used like a context"],
        ["PROA_PASSWORD", "the password of --user"],
        ["PROA_TOKEN", "an access token from proa auth token"],
        ["PROA_JOIN_TOKEN", "the token with which a node joins a cluster"],
      ],
    },
    {
      title: "Nodes",
      rows: [
        ["PROA_CONFIG", "the configuration file"],
        [
          "PROA_DATA",
          "the data directory; every other setting has such a variable too, as PROA_LOG_LEVEL for --log-level; a node rejects an unknown one",
        ],
        ["PROA_DEMO_PORT", "the first peer port of the demo, instead of 4001"],
      ],
    },
    {
      title: "This machine",
      rows: [
        ["XDG_CONFIG_HOME", "the parent of proa's folder for contexts, instead of ~/.config"],
        [
          "XDG_STATE_HOME",
          "the parent of proa's folder for the default node, the demo and logs, instead of ~/.local/state",
        ],
        ["PROA_PARENT", "set by lock, run and kv watch --exec: the cluster and the space of the commands in their job"],
        ["PROA_EDITOR", "the editor of proa kv edit, before VISUAL and EDITOR"],
        ["NO_COLOR", "turns colors off"],
        ["HTTPS_PROXY", "with HTTP_PROXY and NO_PROXY, the proxy for backups in S3; nodes are always reached directly"],
      ],
    },
    {
      title: "Set by proa lock",
      rows: [
        ["PROA_LOCK_NAME", "the name of the lock"],
        ["PROA_LOCK_KEY", "the key that holds the lock"],
        ["PROA_LOCK_TOKEN", "the fencing token"],
        ["PROA_LOCK_PERIOD", "with --once-per, the start of the period"],
      ],
    },
    {
      title: "Set by proa kv watch --exec",
      rows: [
        ["PROA_EVENT", "put or delete"],
        ["PROA_REVISION", "the revision of the change"],
        ["PROA_AUTHOR", "the author of the change, if it has one"],
        ["PROA_KEY", "the key, if a variable can hold it; the file PROA_KEY_FILE always has it"],
        ["PROA_VALUE", "the value, if a variable can hold it; the file PROA_VALUE_FILE always has it"],
      ],
    },
  ];
}
