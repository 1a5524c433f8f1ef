/** What the features on the path of a put cost: clusters that lack one each take turns with one that has them all. */
import { RealCluster } from "../../test/e2e/cluster.ts";
import { median } from "../markdown.ts";
import { ask } from "./requests.ts";
import { removals, withoutVariable } from "./without.ts";

/** Short turns, and many: the machine's own speed changes by more than most features cost. */
const rounds = 40;
const putsInTurn = 100;
const putsToWarm = 5000;

/** The median put of each cluster, in microseconds. `program` loads `without.ts` before a node. */
export async function timeFeatures(program: readonly string[]): Promise<ReadonlyMap<string, number>> {
  const [sync = "", ...others] = Object.keys(removals);
  const variants: readonly (readonly [string, readonly string[]])[] = [
    ["with everything", []],
    [`without ${sync}`, [sync]],
    ...others.map((name) => [`… and without ${name}`, [sync, name]] as const),
    ["without all of these", [sync, ...others]],
  ];
  const sides: { readonly title: string; readonly cluster: RealCluster; readonly micros: number[] }[] = [];
  try {
    for (const [title, names] of variants) {
      const node = ["env", `${withoutVariable}=${names.join(";")}`, ...program];
      const cluster = await RealCluster.start(3, [], { programs: { 1: node, 2: node, 3: node } });
      sides.push({ title, cluster, micros: [] });
      await timePuts(cluster, putsToWarm);
    }
    for (let round = 0; round < rounds; round++)
      for (const { cluster, micros } of sides) micros.push(...(await timePuts(cluster, putsInTurn)));
    return new Map(sides.map(({ title, micros }) => [title, median(micros)]));
  } finally {
    for (const { cluster } of sides) await cluster.stop();
  }
}

async function timePuts(cluster: RealCluster, count: number): Promise<readonly number[]> {
  const requests = await ask(cluster.endpoint(await cluster.leader()), { op: "put", size: 1, count });
  return requests.map(({ asked, answered }) => answered - asked);
}
