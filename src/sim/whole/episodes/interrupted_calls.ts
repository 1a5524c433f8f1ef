/** Calls that a node serves in several steps, while another call changes their keys or compacts their revision (U1, U5). */
import { keyBytes } from "../../../wire/mod.ts";
import { etcdCompaction } from "../calls/admin_calls.ts";
import { type CallDraw, Draws } from "../calls/draws.ts";
import { plainEtcdCalls } from "../calls/etcd_keys.ts";
import { httpRequestOf, sendTwice } from "../calls/http.ts";
import { batchCalls } from "../calls/key_routes.ts";
import { makeCall } from "../clients/caller.ts";
import type { Session } from "../clients/session.ts";
import { drawWatch, EtcdWatches } from "../clients/watch_protocols.ts";
import { letters, type Stage } from "./stage.ts";

/** A run with small pages reads this range in many steps. */
export async function compactDuringRanges(stage: Stage): Promise<void> {
  const session = await stage.signIn();
  const { host } = new Draws(session);
  const call = (drawCall: CallDraw): Promise<unknown> => makeCall(session, drawCall, host);
  const [key = ""] = stage.keys;
  await session.library.txn({ then: letters.map((letter) => ({ put: stage.prefix + letter, value: "one" })) });
  await call((draw) => plainEtcdCalls.putAndRange(draw, key, stage.allKeys));
  const range = call((draw) => plainEtcdCalls.range(draw, stage.allKeys));
  await session.sleep(2 * stage.cluster.plan.delayMs);
  await call((draw) => plainEtcdCalls.delete(draw, key));
  await Promise.all([range, call((draw) => etcdCompaction(draw, draw.store.revision))]);
  await watchFromCompaction(stage, session);
}

/** The watch asks for its progress again and again while a write is applied. */
async function watchFromCompaction(stage: Stage, session: Session): Promise<void> {
  const draw = new Draws(session);
  let hasFailed = false;
  const stream = new EtcdWatches(draw, () => (hasFailed = true));
  const watch = drawWatch(draw, "etcd", stage.allKeys, 0, Math.max(2, draw.store.compactedRevision));
  stream.create(watch);
  await session.sleep(draw.roundTripsMs(1));
  const written = stage.write(session);
  for (let left = 16; left > 0; left--) {
    await session.sleep(draw.roundTripsMs(0.2));
    stream.requestProgress();
  }
  await written;
  const follower = {
    get isCurrent() {
      return watch.check.isCompacted || watch.check.outstanding.length === 0;
    },
  };
  await stage.settle([follower], () => hasFailed);
  stream.disconnect();
}

/** A delete overtakes the read that follows a failed swap, so the condition of the swap holds again. */
export async function deleteDuringSwap(stage: Stage): Promise<void> {
  const session = await stage.signIn();
  const [key = ""] = stage.keys;
  await makeCall(session, (draw) => plainEtcdCalls.create(draw, key));
  await makeCall(session, (draw) => [plainEtcdCalls.create(draw, key), plainEtcdCalls.delete(draw, key)]);
}

/** A request id is used for two different writes. In a run with a small budget, the gets of their value need pieces. */
export async function reuseRequestId(stage: Stage): Promise<void> {
  const session = stage.newSession();
  const [key = ""] = stage.keys;
  const put = httpRequestOf("PUT /v1/kv/{key}", { name: key, body: keyBytes("v".repeat(800)) });
  await sendTwice(new Draws(session), put, 1);
  const get = { kind: "get", key } as const;
  await makeCall(session, (draw) => batchCalls(draw, [get, get, get]));
}
