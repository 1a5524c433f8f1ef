/** `proa probe`: measures availability with periodic puts. */
import { command, option, optionOr } from "../../parser/command.ts";
import { duration, integer, text } from "../../parser/values.ts";

const probe = command({
  path: ["probe"],
  runsLong: true,
  inSpace: true,
  summary: "Write once per second and report downtime",
  description:
    "Prints the latency of each put. Failed puts are counted, and the probe continues. At the end, including after " +
    "Ctrl-C or --timeout, prints each period of downtime. A period starts when a put is sent that fails or takes " +
    "longer than the interval, and ends at the next acknowledgement. Exits with 3 if no put was acknowledged, " +
    "or with 8 if every put failed because of a certificate, a password or a permission.",
  options: {
    interval: optionOr("duration", duration, "1s", "the time between puts; only one put is in flight at a time"),
    count: option("number", integer(1), "end after this many puts", { defaultText: "until Ctrl-C" }),
    patience: optionOr("duration", duration, "5s", "how long one put may take"),
    key: optionOr("key", text, "/proa/probe", "the key to overwrite"),
  },
  examples: [
    { command: "proa probe", description: "while you kill nodes in another terminal" },
    { command: "proa probe --interval 100ms --count 100 --json", description: "ten seconds, for a script" },
    { command: "proa probe --space team-a", description: "the same for one space: each space has its own leader" },
    { command: "proa probe -o jsonl", description: "one line of JSON for each put, and one for the summary" },
  ],
});

export const probeCommands = [probe];
