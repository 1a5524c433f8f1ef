/**
 * A node starts on a sample of an earlier feature level, and is stopped after each system call until it has reached the
 * floor. Each directory that a kill or a power cut would leave must open whole, and reach the floor.
 */
import { expect, test } from "bun:test";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { type Sample, type SampleCluster, withStoppedSample } from "../cluster/sample_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { type CrashState, crashStatesDuring, spreadStates, writeImage } from "./traced_process.ts";

/** The values of this sole voter move from its snapshot and its log to segments. No peer can hide a loss. */
export const largeValues: Sample = { file: "0.3.0/large_values.tar.gz", directories: ["n1"] };

/** Written once the node is at the floor. It goes to a segment. */
const acknowledged = { key: "written at the floor", value: "w".repeat(40_000) };

/** The keys and values of each space. */
type Contents = Readonly<Record<string, readonly object[]>>;

/** Declares a test that checks at most `statesMax` states of node 1, evenly spread. */
export function riseTest(sample: Sample, statesMax: number): void {
  const noStrace = missing(["strace"]);
  const programs: Record<number, readonly string[]> = {};
  test.skipIf(noStrace !== null)(
    `a power cut while ${sample.file} rises to the floor loses nothing${leftOut(noStrace)}`,
    () =>
      withStoppedSample(
        sample,
        async (cluster) => {
          const { states, contents } = await recordRise(cluster, programs);
          for (const id of cluster.ids) await cluster.kill(id);
          delete programs[1];
          for (const state of spreadStates(states, statesMax))
            await expectWhole(cluster, state, contents).catch((cause) => {
              throw new Error(`${state.title}: ${cause}`, { cause });
            });
        },
        { programs },
      ),
    statesMax > 20 ? 900_000 : 120_000,
  );
}

/** Node 1 rises together with node 3, if there is one. Node 2 stays down, so it keeps the directory of the sample. */
async function recordRise(cluster: SampleCluster, programs: Record<number, readonly string[]>) {
  // A sole voter rises as it starts, so the process waits for the tracer.
  const pidFile = join(cluster.directory, "pid");
  programs[1] = ["sh", "-c", 'echo $$ >"$0"; kill -STOP $$; exec "$@"', pidFile, proaBinary()];
  cluster.start(1);
  const pid = await until("node 1 has a process", () => existsSync(pidFile) && Number(readFileSync(pidFile, "utf8")));
  await until("node 1 waits", () => readFileSync(`/proc/${pid}/stat`, "utf8").includes(") T "));

  const running = cluster.ids.filter((id) => id !== 2);
  const contents: Record<string, readonly object[]> = {};
  let progress = 0;
  const { states, calls } = await crashStatesDuring(
    { pid, data: cluster.data(1), progress: () => progress },
    async () => {
      process.kill(pid, "SIGCONT");
      if (running.includes(3)) cluster.start(3);
      await cluster.untilAtFloor(running);
      if (cluster.ids.length === 1) await cluster.untilCheckpointed(1); // the other samples have no values to move
      await cluster.output(`put '${acknowledged.key}' ${acknowledged.value}`, [1]);
      progress++;
      await cluster.output(`put '${acknowledged.key}' ${acknowledged.value}`, [1]); // its calls follow the acknowledgement
    },
  );
  expect(calls).toContainEqual(expect.stringMatching(/sync segments\//));
  expect([states[0].progress, states.at(-1).progress]).toEqual([0, 1]);
  if (cluster.ids.includes(2)) {
    await cluster.host.ok(`cp -a '${cluster.data(2)}' untouched`);
    cluster.start(2); // a space may need its vote
  }
  await cluster.untilEqual();
  for (const space of (await cluster.spaces()).keys()) contents[space] = await sampledKeys(cluster, space);
  return { states, contents };
}

/** Node 3 is now down, so node 1 alone has what the two have committed. */
async function expectWhole(cluster: SampleCluster, { image, progress }: CrashState, contents: Contents): Promise<void> {
  const running = cluster.ids.filter((id) => id !== 3);
  for (const id of running) rmSync(cluster.data(id), { recursive: true });
  writeImage(image, cluster.data(1));
  if (running.includes(2)) await cluster.host.ok(`cp -a untouched '${cluster.data(2)}'`);
  const logged = cluster.log(1).length;
  for (const id of running) cluster.start(id);
  await cluster.untilAtFloor(running);
  await cluster.untilEqual(running);
  for (const [space, keys] of Object.entries(contents)) expect(await sampledKeys(cluster, space)).toEqual(keys);
  if (progress > 0) expect(await cluster.replicaOn(1)).toContainEqual(expect.objectContaining(acknowledged));
  expect(cluster.log(1).slice(logged)).not.toMatch(/corrupt|repair|refill/);
  for (const id of running) await cluster.kill(id);
}

async function sampledKeys(cluster: SampleCluster, space: string): Promise<readonly object[]> {
  return (await cluster.replicaOn(1, space)).filter(({ key }) => key !== acknowledged.key);
}
