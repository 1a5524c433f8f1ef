/** `proa run`: a program with keys as environment variables. */
import { allowEmptyPrefix, allowUnseparatedPrefix } from "../../input/prefix_checks.ts";
import { command, flag, option, rest } from "../../parser/command.ts";
import { prefixOption } from "../../parser/key_prefix.ts";
import { duration, text, timeToLive } from "../../parser/values.ts";

const prefix = prefixOption("the keys to pass; may be repeated, and later prefixes override earlier ones");

const run = command({
  path: ["run"],
  inSpace: true,
  summary: "Run a program with keys as environment variables, or register it under a key",
  description:
    "A variable is named after its key without the prefix, in upper case, with _ for other characters than letters and digits: app/db/host gives DB_HOST. " +
    "Keys override inherited variables. Exits with 5 if no prefix has a key. Signals are forwarded, and proa exits as the program did. " +
    "With --register, a key exists while the program runs: it is put before the start, put again after an outage or a deletion, and removed at the end. " +
    "With --restart, the program keeps running while the cluster is unreachable, a new key is invalid, or all keys are gone. --timeout applies to each request.",
  args: { cmd: rest(text, "the program and its arguments, after --") },
  options: {
    prefix: {
      ...prefix,
      accumulates: true,
      read: (texts: readonly string[]) => texts.map((each) => prefix.read([each])),
    },
    restart: flag("restart the program when a variable changes"),
    debounce: option("duration", duration, "with --restart: how long to collect further changes; a burst extends it", {
      defaultText: "250ms",
    }),
    killAfter: option(
      "duration",
      duration,
      "with --restart: the time between SIGTERM and SIGKILL; Windows kills at once",
      {
        defaultText: "10s",
      },
    ),
    allowEmpty: flag("run the program even if no prefix has a key"),
    allowEmptyPrefix,
    allowUnseparatedPrefix,
    envPrefix: option("text", text, "prepend this to every variable name"),
    keepCase: flag("do not convert names to upper case"),
    register: option("key", text, "keep this key while the program runs"),
    value: option("text", text, "with --register: the value of the key", { defaultText: "the name of this host" }),
    ttl: option("duration", timeToLive, "with --register: how long the key outlives a crashed host", {
      defaultText: "15s",
    }),
  },
  timeLimit: "step",
  programIn: "cmd",
  queuesOutput: true,
  examples: [
    { command: "proa run --prefix app/ -- ./server", description: "app/port becomes PORT" },
    {
      command: "proa run --prefix common/ --prefix app/ --restart -- ./server",
      description: "restart on every change",
    },
    {
      command: "proa run --register web/a --value 10.0.0.7:80 -- ./server",
      description: "others find the server under web/",
    },
  ],
});

export const runCommands = [run];
