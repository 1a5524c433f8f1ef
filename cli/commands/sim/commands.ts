/** `proa sim`: runs of the simulator, each from a seed. */
import { command, flag, InvalidValueError, option, optionOr, type Parse } from "../../parser/command.ts";
import { duration, integer, list, text } from "../../parser/values.ts";

/** Seeds from `first` to `last`, both included. */
export interface SeedRange {
  readonly first: number;
  readonly last: number;
}

const seedMax = 0xffff_ffff;

const sim = command({
  path: ["sim"],
  connects: false,
  summary: "Run the deterministic fault simulator",
  description:
    "Runs the real node code in virtual time. Each seed selects a mix of faults, nodes, clients and limits. A run " +
    "injects faults, lets the cluster recover, and checks that no invariant was violated. The same seed always " +
    "gives the same run. Exits with 7 if a run fails, and prints how to reproduce it. No new run starts after " +
    "--timeout. With --whole, it also reports the calls and the marked rare branches of the code that no run reached.",
  options: {
    seed: option("number", integer(0, seedMax), "run this seed"),
    seeds: option("range", seedRange, "run these seeds, such as 1..1000", { defaultText: "1..100" }),
    jobs: optionOr("number", integer(1, 256), "1", "the number of parallel processes"),
    whole: flag("simulate whole nodes, with users, spaces, the etcd API and real clients; slower"),
    nodes: option("number", integer(1, 9), "the number of nodes", { defaultText: "chosen by the seed" }),
    clients: option("number", integer(0, 100), "the number of clients", { defaultText: "chosen by the seed" }),
    duration: option("duration", duration, "how long faults are injected, in virtual time", {
      defaultText: "chosen by the seed",
    }),
    powerCutAtWrite: option(
      "count",
      integer(1, 1e9),
      "cut the power of all nodes at this write, counted over all disks; not with --whole",
    ),
    faults: option(
      "list",
      faultList,
      "the faults to inject, such as loss,crashes, or none; an unknown name lists them all",
      {
        defaultText: "chosen by the seed",
      },
    ),
    first: flag("stop at the first run that fails"),
    trace: flag("print every event of a run that fails, and of any run of --seed"),
    shrink: flag("shrink the first failing run to a smaller run with the same failure"),
  },
  timeLimit: "step",
  examples: [
    { command: "proa sim", description: "a hundred runs" },
    { command: "proa sim --whole", description: "a hundred runs of whole nodes" },
    { command: "proa sim --seeds 1..100000 --jobs 8", description: "many runs, in eight processes" },
    { command: "proa sim --seed 4711 --trace", description: "one run, event by event" },
    {
      command: "proa sim --nodes 5 --faults partitions,crashes --seeds 1..1000",
      description: "five nodes, with only these faults",
    },
  ],
});

export const simCommands = [sim];

function seedRange(value: string): SeedRange {
  const [from, to, ...more] = value.split("..");
  if (from === undefined || to === undefined || more.length > 0)
    throw new InvalidValueError("expected a range such as 1..1000");
  const parse = integer(0, seedMax);
  const range = { first: parse(from), last: parse(to) };
  if (range.first > range.last) throw new InvalidValueError("expected an ascending range, such as 1..1000");
  return range;
}

/** The names as typed. They are validated later, because the list of faults is slow to load. */
function faultList(value: string): readonly string[] {
  const names: Parse<readonly string[]> = list(",", text);
  return value === "none" ? [] : names(value);
}
