/** Reads the deployments of a scope, and what the restore of one would change. Failures throw `RequestError`. */
import type { Json } from "../../../api/types.ts";
import { type ForeignKey, InnerPrefixes, type Owner, ownPart } from "../../../client/apply/owners.ts";
import { type Difference, haveSameValue, type KeyState, needsRevert } from "../../../client/keys/revert.ts";
import { withTypes } from "../../../client/keys/type_differences.ts";
import { displayKey, keyBytes, percentDecode } from "../../../lib/text/key_text.ts";
import * as api from "../cluster/api.ts";
import { type Bytes, fromUint8Array, keyOf, prefixEnd } from "../controls/bytes.ts";
import { stateOf, typesIn } from "./change_reads.ts";

/** A deployment, or a rollback to the deployment `number`, where 0 stands for none. */
export interface DeploymentRecord {
  readonly prefix: Bytes;
  readonly number: number;
  readonly revision: number;
  readonly status: Json<"deploymentList">["deployments"][number]["status"] | "rollback";
}

/** What a write records to put an earlier deployment into effect. */
export interface Rollback {
  readonly prefix: Bytes;
  readonly restores: number;
}

export interface RestorePlan {
  /** From the deployment to the current keys. */
  readonly changes: readonly Difference[];
  /** The keys among the changes that differ from the deployment in effect, or that it has only left in place. */
  readonly hotfixes: ReadonlySet<Bytes>;
  /** If no key differs, but another deployment is in effect: the key to write again, because a rollback needs a revision. */
  readonly carrier: KeyState | null;
}

/** The records of the prefixes in and around `prefix`, newest first. */
export async function recordsAround(
  space: string,
  prefix: Bytes,
  consistency: "stale" | "linearizable",
): Promise<readonly DeploymentRecord[]> {
  return recordsIn(await listAround(space, prefix, consistency));
}

async function listAround(
  space: string,
  prefix: Bytes,
  consistency: "stale" | "linearizable",
): Promise<Json<"deploymentList">> {
  const query = { prefix: keyBytes(prefix), consistency };
  return api.orThrow(await api.call("GET /v1/deployments", { query }, { space, reads: 1 }));
}

function recordsIn({ deployments, rollbacks }: Json<"deploymentList">): readonly DeploymentRecord[] {
  const records = [
    ...deployments,
    ...rollbacks.map((one) => ({ ...one, number: one.restores, status: "rollback" as const })),
  ];
  return records
    .map(({ prefix: key, prefix_b64, number, revision, status }) => ({
      prefix: keyOf({ key, key_b64: prefix_b64 }),
      number,
      revision,
      status,
    }))
    .sort((a, b) => b.revision - a.revision);
}

/** The rollback that the revert of `revision` is, if that revision has put the current deployment into effect. */
export function rollbackOfRevert(records: readonly DeploymentRecord[], revision: number): Rollback | null {
  const prefix = records.find((one) => one.revision === revision)?.prefix;
  const [newest, before] = records.filter((one) => one.prefix === prefix);
  const restores = before?.number ?? 0;
  return newest?.revision !== revision || restores === newest.number ? null : { prefix: newest.prefix, restores };
}

export async function planRestore(space: string, { prefix, revision }: DeploymentRecord): Promise<RestorePlan> {
  const now = await keysAt(space, prefix);
  const list = await listAround(space, prefix, "linearizable");
  const records = recordsIn(list);
  const current = records.find((one) => one.prefix === prefix && one.status === "current");
  const range = { start: prefix, end: prefixEnd(prefix) };
  const [old, deployed, before, after] = await Promise.all([
    keysAt(space, prefix, revision),
    current && keysAt(space, prefix, current.revision),
    typesIn(space, range, revision),
    typesIn(space, range, now.revision),
  ]);
  const pairs = [...new Set([...old.keys.keys(), ...now.keys.keys()])]
    .sort()
    .map((key) => ({ key: keyBytes(key), before: old.keys.get(key) ?? null, after: now.keys.get(key) ?? null }));
  const own = new Set(records.flatMap((one) => (one.prefix === prefix ? one.revision : [])));
  const owners = list.ownership.map(({ prefix: key, prefix_b64, from, to = null }): Owner => ({
    prefix: keyBytes(keyOf({ key, key_b64: prefix_b64 })),
    ownership: [{ from, to }],
  }));
  const inner = {
    before: new InnerPrefixes(owners, keyBytes(prefix), revision),
    after: new InnerPrefixes(owners, keyBytes(prefix), now.revision),
  };
  const marks = new Map<number, boolean>();
  const isLeftInPlace = async (key: Bytes, { modRevision }: KeyState): Promise<boolean> => {
    if (modRevision >= (current?.revision ?? 0) || own.has(modRevision)) return false;
    if (!marks.has(modRevision)) marks.set(modRevision, await isDeployed(space, key, modRevision));
    return marks.get(modRevision) === false;
  };
  const changes: Difference[] = [];
  const hotfixes = new Set<Bytes>();
  for await (const whole of withTypes(pairs, { before, after })) {
    const change = ownPart(whole, inner);
    if (change === null || !needsRevert(change)) continue;
    const [intrusion] = inner.after.intrusionsOf(change.before === null && !change.types?.before ? [] : [change]);
    if (intrusion !== undefined) throw movedKeyError(intrusion, "now belongs");
    const [merged] = inner.before.keysOf([change]);
    if (merged !== undefined) throw movedKeyError(merged, "then belonged");
    const key = fromUint8Array(change.key);
    changes.push(change);
    // If the deployment in effect is no longer kept, any key may be a hotfix.
    if (deployed === undefined || !haveSameValue(deployed.keys.get(key) ?? null, change.after)) hotfixes.add(key);
    else if (change.after !== null && (await isLeftInPlace(key, change.after))) hotfixes.add(key);
  }
  const first = now.keys.entries().find(([key]) => !inner.after.has(keyBytes(key)))?.[1] ?? null;
  return { changes, hotfixes, carrier: changes.length === 0 && current?.revision !== revision ? first : null };
}

function movedKeyError({ key, owner }: ForeignKey, belongs: string): api.RequestError {
  const message = `${displayKey(key)} ${belongs} to the deployed prefix ${displayKey(owner)}, and differs from this deployment`;
  return new api.RequestError({ ok: false, status: 412, code: "PRECONDITION_FAILED", message, hint: "" });
}

/** Whether the write of `key` at `revision` has the mark of a deployment. */
async function isDeployed(space: string, key: Bytes, revision: number): Promise<boolean> {
  const query = { key: keyBytes(key), below: revision + 1, limit: 1 };
  const page = api.orThrow(await api.call("GET /v1/history", { query }, { space }));
  return "versions" in page && page.versions[0]?.deployment === true;
}

/** A key with a lease is no part of a deployment, so it is left out. */
async function keysAt(
  space: string,
  prefix: Bytes,
  at?: number,
): Promise<{ readonly revision: number; readonly keys: ReadonlyMap<Bytes, KeyState> }> {
  const keys = new Map<Bytes, KeyState>();
  const end = prefixEnd(prefix);
  for (let [start, revision] = [keyBytes(prefix), at]; ;) {
    const query = { start, end: end === null ? null : keyBytes(end), revision };
    const page = api.orThrow(await api.call("GET /v1/kv", { query }, { space, timeoutMs: api.largeTimeoutMs }));
    revision ??= page.revision;
    for (const item of page.kvs) if (item.lease === 0) keys.set(keyOf(item), stateOf(keyBytes(keyOf(item)), item));
    if (page.next === undefined) return { revision, keys };
    start = percentDecode(page.next) ?? start;
  }
}
