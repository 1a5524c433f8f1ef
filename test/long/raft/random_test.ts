/** Short runs of a group under all faults at once. SEEDS sets the number of runs; SEED selects one and prints its trace. */
import { test } from "bun:test";
import process from "node:process";
import { chaos } from "../../raft/chaos.ts";
import { runsAllSetups } from "../../helpers/all_setups.ts";
import { steps, surviveChaos } from "../../raft/survive_chaos.ts";

const only = process.env["SEED"];

test("groups stay safe under every fault and converge once the faults end", () => {
  if (only === undefined) surviveChaos(1, Number(process.env["SEEDS"] ?? (runsAllSetups ? 300 : 100)));
  else chaos({ seed: Number(only), steps, trace: (line) => process.stdout.write(`${line}\n`) });
}, 3_600_000);
