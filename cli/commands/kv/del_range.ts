/**
 * Deletes a range around the entries of etcd locks, whose holders do not watch their keys and would keep running. It rejects
 * a range with a key that may belong to an etcd election.
 */
import { hash } from "node:crypto";
import { clientOf } from "../../client/client.ts";
import { connectorOf } from "../../client/suggested_commands.ts";
import type { Context } from "../../context.ts";
import { escapeBytes, escapeText } from "../../output/escape.ts";
import { warn } from "../../output/output.ts";
import { deletionBytesOf, eventBytesOf, warnOfLargeRevision } from "./large_revision.ts";
import { pages } from "./ls.ts";
import type { Json } from "../../../src/api/types.ts";
import { callKeyRoute, nextKeyOf } from "../../../src/client/http/kv_requests.ts";
import { conditionError } from "../../../src/client/keys/batch_operations.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";
import { lockNameOf } from "../../../src/client/leases/lock_entries.ts";
import { isProtected, keyKindOf } from "../../../src/client/leases/protected_keys.ts";
import { hintText, nullIfFailed, proa, ProaError } from "../../../src/lib/errors.ts";
import { successor } from "../../../src/lib/bytes/key_order.ts";
import { bytesOfJson, jsonBytes, utf8Text } from "../../../src/lib/text/key_text.ts";
import { type KeyRange, keyText, leasesPageMax, txnOperationsMax } from "../../../src/wire/mod.ts";

/** A key without its value, so the candidate of an election still counts as the entry of an etcd lock. */
type Entry = Pick<KeyValue, "key" | "lease">;

interface DeleteOptions {
  readonly requestId: string | undefined;
  readonly message: string | undefined;
}

const action = "delete a range of keys";
const pageKeys = 10_000;
const valuePageKeys = 100;
/** Reading one lease takes about as long as listing this many keys. */
const leaseCostKeys = 100;

/** Deletes in one revision, and warns of the locks that it keeps or ends. */
export async function deleteRange(range: KeyRange, options: DeleteOptions, context: Context) {
  const entries = await findEntries(range, context).catch((error: unknown) => {
    if (error instanceof ProaError && error.code === "FORBIDDEN") return null; // a delete needs no read permission
    throw error;
  });
  const kept = entries?.filter((entry) => isProtected("del", entry)) ?? [];
  await rejectCandidates(kept, context);
  const deletion = await deleteParts(await partsBetween(kept, range, context), { ...options, range }, context);
  if (entries === null) context.output.note("the range was not checked for locks, because this user may not read it");
  const connect = connectorOf(context);
  for (const { key, lease } of kept) {
    const hint = hintText(connect(["to end that lock: ", proa`lease revoke ${lease}`]));
    warn(`kept ${escapeBytes(key)}, the entry of an etcd lock; ${hint}`);
  }
  for (const name of entries?.map(({ key }) => lockNameOf(utf8Text(key) ?? "")) ?? [])
    if (name !== null) warn(`ended the lock ${escapeText(name)}`);
  warnOfLargeRevision(await deletionBytesOf({ range, ...deletion }, context), context);
  return deletion;
}

/** Lists the keys that a delete would remove. Throws PRECONDITION_FAILED unless the key has the revision `ifRev`. */
export async function preview(target: KeyRange | Pick<Entry, "key">, ifRev: number | undefined, context: Context) {
  const range = "key" in target ? { start: target.key, end: successor(target.key) } : target;
  const keys: Uint8Array[] = [];
  let [revision, modRevision] = [0, 0];
  for await (const page of pages({ range, keysOnly: true, consistency: "linearizable" }, context)) {
    revision ||= page.revision;
    modRevision ||= Number(page.items[0]?.["mod_revision"] ?? 0);
    const entries = page.items.map((kv) => entryOf(kv, Number(kv["lease"])));
    const kept = new Set(entries.filter((entry) => range === target && isProtected("del", entry)));
    await rejectCandidates([...kept], context);
    for (const entry of entries) if (!kept.has(entry)) keys.push(entry.key);
  }
  if (ifRev !== undefined && ifRev !== modRevision) throw conditionError("delete", modRevision);
  warnOfLargeRevision(
    keys.reduce((sum, key) => sum + eventBytesOf(key, null), 0),
    context,
  );
  const result = { dry_run: true, deleted: keys.length, keys: keys.map((key) => jsonBytes("key", key)) };
  context.output.result(result, () => `${[`would delete ${keys.length} keys`, ...keys.map(escapeBytes)].join("\n")}\n`);
  return { deleted: keys.length, revision };
}

/**
 * Throws PRECONDITION_FAILED if one of the sorted `entries` has a value. Deleting a candidate would give its election two
 * leaders, and keeping a registered service would leave the delete incomplete. The entries of one name share a page.
 */
async function rejectCandidates(entries: readonly Entry[], context: Context): Promise<void> {
  const values = new Map<string, Uint8Array | null>();
  for (const [at, entry] of entries.entries()) {
    if (!values.has(keyText(entry.key))) {
      const following = entries.slice(at, at + valuePageKeys);
      const query = { start: entry.key, end: successor((following.at(-1) ?? entry).key), limit: following.length };
      const { kvs } = await callKeyRoute(clientOf(context), "GET /v1/kv", { query }, action);
      values.clear();
      for (const kv of kvs) values.set(keyText(entryOf(kv, kv.lease).key), bytesOfJson("value", kv));
    }
    if (keyKindOf({ ...entry, value: values.get(keyText(entry.key)) ?? new Uint8Array() }) === "etcd_lock") continue;
    const problem = `${escapeBytes(entry.key)} may belong to an etcd election, which would then have two leaders`;
    const hint = [
      "stop its program, or select a range without it. If it is a registered service, delete the range with etcdctl, or end its lease: ",
      proa`lease revoke ${entry.lease}`,
    ];
    throw new ProaError("PRECONDITION_FAILED", { action, problem }, { hint });
  }
}

/** Listing a key takes longer than deleting it, so the listing stops once it is cheaper to read the leases. */
async function findEntries(range: KeyRange, context: Context): Promise<readonly Entry[]> {
  const isEntry = (entry: Entry): boolean => entry.lease !== 0 && ["proa_lock", "etcd_lock"].includes(keyKindOf(entry));
  const entries: Entry[] = [];
  for (let start: Uint8Array | null = range.start, listed = pageKeys; start !== null; listed += pageKeys) {
    const page = await list({ start, end: range.end }, pageKeys, context);
    for (const entry of page.kvs.map((kv) => entryOf(kv, kv.lease))) if (isEntry(entry)) entries.push(entry);
    start = nextKeyOf(page);
    const leased = start && (await leasedKeys(listed / leaseCostKeys, context).catch(nullIfFailed));
    if (leased === null) continue;
    const inRange = leased.filter(
      ({ key }) => Buffer.compare(key, range.start) >= 0 && (range.end === null || Buffer.compare(key, range.end) < 0),
    );
    return inRange.filter(isEntry).sort((a, b) => Buffer.compare(a.key, b.key));
  }
  return entries;
}

/** The keys of all leases that can hold a lock; null if there are more than `keysMax`. */
async function leasedKeys(keysMax: number, context: Context): Promise<Entry[] | null> {
  const { leases, more } = await callKeyRoute(clientOf(context), "GET /v1/leases", {}, action);
  const granted = leases.filter(({ bound, key_count }) => !bound && key_count > 0);
  const keyCount = granted.reduce((sum, { key_count }) => sum + key_count, 0);
  if (more || keyCount > Math.min(keysMax, leasesPageMax)) return null;
  const entries: Entry[] = [];
  for (const { id } of granted) {
    const { keys } = await callKeyRoute(clientOf(context), "GET /v1/leases/{id}", { name: id }, action);
    for (const json of keys) entries.push(entryOf(json, id));
  }
  return entries;
}

function list(range: KeyRange, limit: number, context: Context): Promise<Json<"page">> {
  return callKeyRoute(clientOf(context), "GET /v1/kv", { query: { ...range, limit, keys_only: true } }, action);
}

function entryOf(json: Parameters<typeof bytesOfJson>[1], lease: number): Entry {
  return { key: bytesOfJson("key", json) ?? new Uint8Array(), lease };
}

/** The parts of `range` around the keys `kept`. Empty parts are left out if a transaction cannot hold all parts. */
async function partsBetween(kept: readonly Entry[], range: KeyRange, context: Context): Promise<KeyRange[]> {
  const starts = [range.start, ...kept.map(({ key }) => successor(key))];
  const parts: KeyRange[] = [];
  for (const [at, start] of starts.entries()) {
    const part = { start, end: kept[at]?.key ?? range.end };
    const mayOmit = starts.length > txnOperationsMax && at < kept.length;
    if (!mayOmit || (await list(part, 1, context)).kvs.length > 0) parts.push(part);
  }
  if (parts.length <= txnOperationsMax) return parts;
  const problem = `the entries of etcd locks divide it into more than ${txnOperationsMax} parts`;
  throw new ProaError("TOO_LARGE", { action, problem }, { hint: "select a smaller range" });
}

async function deleteParts(
  parts: readonly KeyRange[],
  { range, requestId, message }: DeleteOptions & { readonly range: KeyRange },
  context: Context,
): Promise<Json<"deleteResult">> {
  // Identifies a retry, which may find other locks.
  const request = { headers: { "Idempotency-Fingerprint": hash("sha256", JSON.stringify(jsonOf(range))) }, requestId };
  const deleteOne = (part: KeyRange) =>
    callKeyRoute(clientOf(context), "DELETE /v1/kv", { ...request, query: { ...part, message } }, action);
  if (parts.length === 1) return deleteOne(parts[0] ?? range);
  try {
    const body = { then: parts.map((part) => ({ op: "del" as const, ...jsonOf(part) })) };
    const { revision, results } = await callKeyRoute(
      clientOf(context),
      "POST /v1/txn",
      { ...request, query: { message }, body },
      action,
    );
    return { revision, deleted: results.reduce((sum, result) => sum + (result.op === "del" ? result.deleted : 0), 0) };
  } catch (error) {
    if (!(error instanceof ProaError) || error.code !== "REQUEST_REUSED") throw error;
    // The first attempt may have had another number of parts. A plain delete can fetch its response, and does not run.
    return deleteOne({ start: range.start, end: range.start });
  }
}

function jsonOf({ start, end }: KeyRange) {
  return { ...jsonBytes("start", start), ...(end !== null && jsonBytes("end", end)) };
}
