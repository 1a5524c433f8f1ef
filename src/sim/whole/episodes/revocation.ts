/**
 * A follower is paused while root revokes a permission. It then receives the revocation together with the reads of two
 * users, of which one needs that permission, so the policy changes while their batch waits in the coalescer (U4).
 */
import { ProaError } from "../../../lib/errors.ts";
import { defaultSpace, keyBytes } from "../../../wire/mod.ts";
import { pick } from "../../run/random_draws.ts";
import { plainEtcdCalls } from "../calls/etcd_keys.ts";
import { policyCall } from "../calls/policy_calls.ts";
import { makeCall } from "../clients/caller.ts";
import type { Stage } from "./stage.ts";

/** Well below an election timeout. Milliseconds. */
const commitMsMax = 100;

export async function revokeDuringBatch(stage: Stage): Promise<void> {
  const { cluster, random, prefix: key } = stage;
  const { leader, ledger } = cluster;
  if (!ledger.policy.enabled || leader === null || cluster.hosts.length < 3) return;
  const followers = cluster.hosts.filter((host) => host !== leader);
  const follower = pick(random, followers);
  const root = stage.newSession({ space: defaultSpace });
  const readers = (["bob", "root"] as const).map((user) =>
    stage.newSession({ user, space: defaultSpace, usesToken: true }),
  );
  const right = { space: defaultSpace, access: "read", start: keyBytes(key), end: keyBytes(`${key}\0`) } as const;
  const change = (kind: "allow" | "forbid"): Promise<unknown> =>
    makeCall(root, (draw) => policyCall(draw, { kind, name: "guests", right }), leader);
  const read = () =>
    Promise.all(readers.map((reader) => makeCall(reader, (draw) => plainEtcdCalls.range(draw, { key }), follower)));
  const noToken = new ProaError("UNAUTHORIZED", "there is no token");
  await Promise.all([change("allow"), ...readers.map((reader) => reader.onError(noToken))]);
  if ((await read()).some((error) => error !== null)) return;

  follower.sleep();
  const { revision } = ledger.policy;
  const revoked = change("forbid");
  await cluster.until(() => ledger.policy.revision > revision, commitMsMax);
  const late = read();
  await cluster.sleep(2 * cluster.plan.delayMs);
  follower.wakeUp();
  await Promise.all([revoked, late]);
}
