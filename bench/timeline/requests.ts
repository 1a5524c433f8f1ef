/** Times single requests, one after the other, on a cluster whose nodes note what they do. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { FrameMaker } from "../../cli/commands/bench/frames.ts";
import { RpcConnection } from "../../src/client/rpc/connection.ts";
import { systemClock } from "../../src/runtime/system_clock.ts";
import { RealCluster } from "../../test/e2e/cluster.ts";
import { type Hop, hopsOf, type Request } from "./hops.ts";
import { now, type Stamp } from "./stamp.ts";

/** The hops of the median of `count` requests, each of `size` puts or gets, after half as many that are not counted: nodes compile what runs often. */
export async function timeRequests(
  program: readonly string[],
  stamps: string,
  { op, count, size }: { readonly op: "put" | "get"; readonly count: number; readonly size: number },
): Promise<readonly Hop[]> {
  const cluster = await RealCluster.start(3, [], { programs: { 1: program, 2: program, 3: program } });
  try {
    const leader = await cluster.leader();
    const pids = await Promise.all(cluster.ids.map((id) => cluster.pidOf(id)));
    await ask(cluster.endpoint(leader), { op, size, count: Math.ceil(count / 2) });
    const requests = await ask(cluster.endpoint(leader), { op, size, count });
    await Promise.all(cluster.ids.map((id) => cluster.kill(id, "SIGTERM")));
    const noted = pids.map((pid) => JSON.parse(readFileSync(join(stamps, `${pid}.json`), "utf8")) as readonly Stamp[]);
    const [ofLeader = []] = noted.splice(leader - 1, 1);
    return hopsOf(op, requests, { leader: ofLeader, followers: noted });
  } finally {
    await cluster.stop();
  }
}

/** Sends `count` requests, one after the other. */
export async function ask(
  endpoint: string,
  { op, count, size }: { readonly op: "put" | "get"; readonly count: number; readonly size: number },
): Promise<readonly Request[]> {
  const connection = new RpcConnection({ endpoint, timers: systemClock, connectTimeoutMs: 1000 });
  const frames = new FrameMaker({ keyCount: 10_000, valueBytes: 256 }, null);
  const requests: Request[] = [];
  const shape = { consistency: "linearizable", hops: 0, group: 0, timeoutMs: 5000, count: size } as const;
  while (requests.length < count) {
    const { body } = frames.frame(op, size);
    const asked = now();
    await new Promise<void>((resolve, reject) => {
      connection.request({ ...shape, kind: op === "put" ? "write" : "read", body }, ({ kind }) => {
        requests.push({ asked, answered: now() });
        if (kind === "done") resolve();
        else reject(new Error(`a request ended as ${kind}`));
      });
    });
  }
  connection.close();
  return requests;
}
