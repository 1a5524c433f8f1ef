/** Has the replicas of `proa/raft` hash their states at one log index. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ReplicaHash } from "../../../src/doctor/examination.ts";
import type { HttpClient } from "../../../src/client/http/client.ts";
import { nodeTimeoutMsMax } from "../../../src/client/retry.ts";

const attemptsMax = 4;
/** The pause between the two samples that show how fast the log grows. Milliseconds. */
const sampleMs = 40;
/** The time left for a response to arrive before the deadline. Milliseconds. */
const marginMs = 200;

/** The hashes of as many replicas as possible at one index. Under writes, that index must still lie ahead of all of them. */
export async function hashReplicas(
  client: HttpClient,
  endpoints: ReadonlyMap<number, string>,
  deadline: number,
): Promise<readonly ReplicaHash[]> {
  const ask = async (index: number): Promise<readonly ReplicaHash[]> => {
    const timeoutMs = Math.min(nodeTimeoutMsMax, Math.floor(deadline - performance.now()) - marginMs);
    if (timeoutMs < 1) return [];
    const input = { query: { index }, headers: { "x-proa-timeout-ms": String(timeoutMs) } };
    const responses = await Promise.all(
      [...endpoints].map(async ([id, endpoint]) => {
        const hash = await client.tryCall(endpoint, "GET /v1/hash", input, timeoutMs + marginMs);
        return hash === null ? [] : [{ ...hash, id }];
      }),
    );
    return responses.flat();
  };
  const newestOf = (responses: readonly ReplicaHash[]): number => Math.max(0, ...responses.map(({ index }) => index));
  let best: readonly ReplicaHash[] = [];
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const first = await ask(0);
    if (first.length < 2 || best.length >= first.length) break;
    await sleep(sampleMs);
    const newest = newestOf(await ask(0));
    const target = newest + 4 * Math.max(0, newest - newestOf(first));
    const hashed = (await ask(target)).filter(({ index, hash }) => index === target && hash !== null);
    if (hashed.length > best.length) best = hashed;
  }
  return best;
}
