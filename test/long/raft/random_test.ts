/** Short runs of a group under all faults at once. SEEDS sets the number of runs; SEED selects one and prints its trace. */
import { test } from "bun:test";
import process from "node:process";
import { firstSeed } from "../../helpers/seeds.ts";
import { chaos } from "../../raft/chaos.ts";
import { steps, surviveChaos } from "../../raft/survive_chaos.ts";

/** 100 runs install 74 ± 13 snapshots, which too often falls below the required half of the runs. */
const runs = 400;
const only = process.env["SEED"];

test("groups stay safe under every fault and converge once the faults end", () => {
  if (only === undefined) surviveChaos(firstSeed, firstSeed + Number(process.env["SEEDS"] ?? runs) - 1);
  else chaos({ seed: Number(only), steps, trace: (line) => process.stdout.write(`${line}\n`) });
}, 3_600_000);
