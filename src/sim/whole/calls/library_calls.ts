/** The calls of the client library for keys and leases. */
import { isDeepStrictEqual } from "node:util";
import { type AnnotationOptions, asDeployment } from "../../../client/annotations.ts";
import type { CallOptions, RepeatOptions, WatchSelection } from "../../../client/calls.ts";
import type { Client } from "../../../client/client.ts";
import type { PutOptions } from "../../../client/keys/key_store.ts";
import { differences } from "../../../client/keys/differences.ts";
import { revert } from "../../../client/keys/revert.ts";
import { revertStoreOf } from "../../../client/keys/revert_store.ts";
import type { Selection } from "../../../client/keys/selection.ts";
import type { TxnCondition, TxnStep } from "../../../client/keys/txn.ts";
import type { Operation as ClientOperation } from "../../../client/operation.ts";
import { asProaError, ProaError } from "../../../lib/errors.ts";
import {
  defaultCommandLimits,
  keyBytes,
  parseRequestId,
  readLastWriteResponse,
  txnOperationsMax,
} from "../../../wire/mod.ts";
import type { Lease, ReferenceStore } from "../../model/reference_store.ts";
import { type KeySpan, type Operation, openEnd, spanOf } from "../../workload/operations.ts";
import { encodeQuery } from "../../workload/queries.ts";
import type { CommandResponse } from "../../workload/responses.ts";
import type { Condition, KeyCommand, Transaction } from "../../workload/commands.ts";
import { compareValues, type KeyVersion, valueBytes } from "../../workload/versions.ts";
import { anyUser, mayRun } from "../checks/access.ts";
import type { Call } from "../checks/calls.ts";
import { type CallDraw, chosenLeaseIds, deploysGeneratedKeys, type Draws, type Keys, type Put } from "./draws.ts";
import {
  type Expectation,
  expectCommand,
  drawRangeHistory,
  expectHistory,
  expectRangeHistory,
  expectLease,
  expectRead,
  pageOf,
  remainingOf,
  keyCountOf,
  expectLeases,
  messageOf,
} from "./expectations.ts";
import { expectedResponse, keptKeys, unreadable } from "../../model/reference_history.ts";
import { KeyValue } from "../../../client/keys/key_value.ts";
import { oneOf } from "../../checks/matches.ts";
import { newRequestId, outcomeOfBoth } from "./request_ids.ts";

export interface LibraryCall extends Expectation {
  readonly input: unknown;
  /** Whether `send` is sometimes called twice with one `requestId` in its limits. */
  readonly takesId?: boolean;
  readonly send: (client: Client, limits: CallOptions & RepeatOptions) => Promise<unknown>;
}

const methods: Readonly<Record<string, (draw: Draws) => LibraryCall>> = {
  put: (draw) => putCall({ ...draw.put(), annotation: draw.annotation() }),
  delete(draw) {
    const input = { ...draw.deletion(), annotation: draw.annotation() };
    const { key, ifRevision } = input;
    const options = { ...annotationOptionsOf(input), ...(ifRevision !== null && { ifRevision }) };
    return {
      input,
      takesId: true,
      send: (client, limits) => client.delete(keyBytes(key), { ...limits, ...options }),
      ...expectCommand(input, writeResult),
    };
  },
  deleteRange(draw) {
    const input = { kind: "deleteRange", ...draw.range(), annotation: draw.annotation() } as const;
    return {
      input,
      takesId: true,
      send: (client, limits) =>
        client.deleteRange(selectionOf(input), { ...limits, ...annotationOptionsOf(input), allowAnyPrefix: true }),
      ...expectCommand(input, writeResult),
    };
  },
  // A deployed prefix refuses a transaction that has the mark of a deployment and no records.
  txn: (draw) =>
    txnCall({ ...draw.txn(), annotation: deploysGeneratedKeys(draw.mix) ? draw.message() : draw.annotation() }),
  get: read,
  revision(draw) {
    const { at } = draw.moment();
    const { times } = draw.session.cluster.ledger.of(draw.session.space);
    return {
      input: { at },
      send: (client, limits) => client.revision({ ...limits, at }),
      needs: anyUser,
      tolerates: at === undefined ? [] : ["TIME_UNKNOWN", "COMPACTED"],
      expect: ({ revision }) => (at === undefined ? revision : times.revisionAt(at.getTime(), revision)),
    };
  },
  range(draw) {
    const range = draw.range();
    const options = { ...draw.moment(), limit: draw.limit(), keysOnly: draw.chance(0.2) };
    return {
      input: { range, options },
      send: (client, limits) => client.range(selectionOf(range), { ...limits, ...options }),
      ...expectRead(draw, range, options, (found, header) => {
        const { page, last } = pageOf(found, options.limit);
        const items = page.map((one) => itemOf(one, options.keysOnly));
        return { ...header, items, next: last === undefined ? null : keyBytes(`${last.key}\0`) };
      }),
    };
  },
  scan(draw) {
    const range = draw.range();
    const options = { ...draw.moment(), consistency: "linearizable", limit: draw.limit() } as const;
    return {
      input: { range, options },
      send: (client, limits) => Array.fromAsync(client.scan(selectionOf(range), { ...limits, ...options })),
      ...expectRead(draw, range, options, (found) => found.map((one) => itemOf(one))),
      tolerates: ["COMPACTED", "TIME_UNKNOWN"],
    };
  },
  search(draw) {
    const range = draw.range();
    const key = draw.key();
    const text = key.slice(draw.random.integer(0, key.length - 1));
    // Another user gets the readable part of the range, which depends on the policy at each step.
    const search = draw.session.identity.user === "root" ? keyBytes(text.replaceAll("a", "A")) : undefined;
    const options = { ...draw.moment(), consistency: "linearizable", limit: draw.limit(), search } as const;
    return {
      input: { range, options },
      send: (client, limits) => Array.fromAsync(client.scan(selectionOf(range), { ...limits, ...options })),
      ...expectRead(draw, range, options, (found) =>
        found.flatMap((one) => (search === undefined || one.key.includes(text) ? [itemOf(one)] : [])),
      ),
      tolerates: ["COMPACTED", "TIME_UNKNOWN"],
    };
  },
  differences(draw) {
    const range = draw.range();
    const from = draw.revision();
    const until = draw.store.revision;
    return {
      input: { range, from, until },
      send: (client) => Array.fromAsync(differences(client, selectionOf(range), { from, until })),
      needs: (user) => user.may("read", range),
      tolerates: ["COMPACTED", "FUTURE_REVISION"],
      expect(store) {
        const keys = new Set([from, until].flatMap((at) => keptKeys(store, range, at).map(({ key }) => key)));
        return [...keys].toSorted().flatMap((key) => {
          const [before, after] = [from, until].map((at) => keptKeys(store, range, at).find((one) => one.key === key));
          const [old, type] = [from, until].map((at) => store.typesAt(range, at).get(key));
          const isLeased = [before, after].every((one) => (one?.version.lease ?? 0) !== 0);
          // The first type of a key is no difference, nor is the type of a key with a lease.
          return before?.version.value === after?.version.value &&
            (isLeased || old === undefined || isDeepStrictEqual(old, type))
            ? []
            : [{ before: itemOf(before), after: itemOf(after) }];
        });
      },
    };
  },
  revert: revertOne,
  "revert of several keys"(draw) {
    const revision = draw.revision();
    const changes = [...new Set(draw.mix.keys)].flatMap((key) => {
      const until = draw.chance(0.3) ? draw.revision() : Infinity;
      const [before, after] = [revision, until].map((at) => draw.store.find(spanOf({ key }), at)[0]?.version);
      const lease = before?.lease ?? 0;
      // A chosen lease ID can be granted again.
      const hasChosenLease = Math.max(lease, after?.lease ?? 0) >= chosenLeaseIds[0];
      return hasChosenLease || isSameState(before, after) ? [] : [{ key, before, after }];
    });
    const txnOf = (some: typeof changes): Transaction => ({
      kind: "txn",
      conditions: [],
      then: some.map(({ key, before }) =>
        before === undefined
          ? { kind: "delete", key, ifRevision: null }
          : { ...before, kind: "put", key, ifRevision: null, ttlMs: 0 },
      ),
      else: [],
    });
    // The permissions of a user with roles would depend on the keys that each attempt leaves out.
    if (changes.length < 2 || (draw.session.identity.user ?? "root") !== "root") return revertOne(draw);
    const differing = changes.map(({ key, before, after }) => ({
      key: keyBytes(key),
      before: stateOf(key, before),
      after: stateOf(key, after),
    }));
    return {
      input: txnOf(changes),
      async send(client) {
        const results = await Array.fromAsync(revert(revertStoreOf(client), differing));
        return results.flatMap(({ write }) => write?.revision ?? []);
      },
      needs: mayRun(txnOf(changes)),
      expect(store, next) {
        // A key whose state has changed during the call may have been left out. The next revision shows whether it was.
        const isOfKey = (key: string) => (change: { readonly key: string }) => change.key === key;
        const mayBeLeftOut = ({ key, after }: RevertedKey): boolean =>
          ((after?.lease ?? 0) !== 0 && !store.keys.has(key)) ||
          store.changesAfter(draw.store.revision).some(isOfKey(key));
        const written = changes.filter(
          (change) =>
            isRevertible(change, store) &&
            (!mayBeLeftOut(change) || next.changesAfter(store.revision).some(isOfKey(change.key))),
        );
        if (written.length > 0) store.execute(txnOf(written));
        return written.map(() => store.revision);
      },
    };
  },
  // The watchers make the other watches.
  "watch of a future revision"(draw) {
    const key = draw.key();
    const from = draw.store.revision + 1_000_000;
    return {
      input: { key, from },
      send(client) {
        const abort = new AbortController();
        draw.session.cluster.timeline.after(3000, () => abort.abort(new ProaError("STOPPING", "the watch was closed")));
        return client.watch({ key: keyBytes(key) }, { from, signal: abort.signal }).next();
      },
      needs: (user) => user.may("read", { key }),
      hasStalePolicy: true,
      expect: (store) => unreadable(store, from),
    };
  },
  history(draw) {
    if (draw.chance(0.4)) {
      const range = draw.range();
      const listing = drawRangeHistory(draw);
      return {
        input: { range, listing },
        async send(client, limits) {
          const page = await client.history(watchSelectionOf(range), { ...limits, ...listing, values: true });
          return { ...page, hasMore: page.next !== null };
        },
        ...expectRangeHistory(range, listing, ({ key, version, previous, annotation }) => ({
          ...messageOf({ annotation }),
          event: { key: keyBytes(key), now: itemOf({ key, version }), previous: itemOf({ key, version: previous }) },
        })),
      };
    }
    const key = draw.key();
    const below = draw.chance(0.4) ? draw.revision() : undefined;
    const options = { below, limit: draw.limit(), consistency: draw.consistency(), times: draw.chance(0.3) };
    return {
      input: { key, options },
      send: (client, limits) => client.history(keyBytes(key), { ...limits, ...options }),
      ...expectHistory(key, options, ({ page, last }, { revision, compactedRevision }) => {
        const versions = page.map((change) => ({
          revision: change.revision,
          item: itemOf(change),
          author: options.times ? change.author || null : undefined,
          ...(options.times && messageOf(change)),
        }));
        return { revision, compactedRevision, versions, below: last?.revision ?? null };
      }),
    };
  },
  lastWrite(draw) {
    const query = { kind: "lastWrite", key: draw.key(), revision: draw.chance(0.3) ? draw.revision() : null } as const;
    // The library has no method for this query.
    const operation: ClientOperation<unknown> = {
      kind: "read",
      consistency: "linearizable",
      operationName: "read the last write",
      bytes: 256,
      encode: (writer) => writer.bytes(encodeQuery(query)),
      decode: (reader) => ({ lastWrite: readLastWriteResponse(reader) }),
    };
    return {
      input: query,
      send: (client, limits) => client.run(operation, limits),
      needs: (user) => user.may("read", query),
      expect: (store) => expectedResponse(query, store),
    };
  },
  "lease.grant"(draw) {
    const request = { kind: "grant", id: draw.newLeaseId(), ttlMs: draw.ttlMs() } as const;
    return {
      input: request,
      takesId: true,
      send: (client, limits) =>
        client.lease.grant({ ...limits, ttlMs: request.ttlMs, id: request.id || undefined }).then(draw.onGranted),
      ...expectCommand({ kind: "lease", request }, ({ lease }) => ({ ...lease, kind: undefined })),
    };
  },
  "lease.renew"(draw) {
    const request = { kind: "renew", id: draw.lease() } as const;
    return {
      input: request,
      takesId: true,
      send: (client, limits) => client.lease.renew(request.id, limits),
      ...expectCommand({ kind: "lease", request }, ({ lease }) => ({ ...lease, kind: undefined })),
    };
  },
  "lease.revoke"(draw) {
    const request = { kind: "revoke", id: draw.lease() } as const;
    return {
      input: request,
      takesId: true,
      send: (client, limits) => client.lease.revoke(request.id, limits),
      ...expectCommand({ kind: "lease", request }, writeResult),
    };
  },
  "lease.timeToLive"(draw) {
    const id = draw.lease();
    const limit = draw.limit();
    const start = draw.chance(0.5) ? draw.key() : "";
    return {
      input: { id, limit, start },
      send: (client, limits) => client.lease.timeToLive(id, { ...limits, limit, start: keyBytes(start) }),
      ...expectLease(draw, { id, limit, start }, (lease, { page, last }, store) => {
        if (lease === undefined) return null;
        return {
          lease: leaseOf(draw, store, lease),
          keys: page.map(keyBytes),
          next: last === undefined ? null : keyBytes(`${last}\0`),
        };
      }),
    };
  },
  "lease.list"(draw) {
    const input = { limit: draw.limit(), after: draw.store.leases.get(draw.lease())?.granted ?? 0 };
    return {
      input,
      send: (client, limits) => client.lease.list({ ...limits, ...input }),
      ...expectLeases(input, (lease, store) => leaseOf(draw, store, lease), null),
    };
  },
};

export const libraryCalls = callsOf(methods);

export function callsOf(table: typeof methods): Readonly<Record<string, CallDraw>> {
  return Object.fromEntries(
    Object.entries(table).map(([name, method]) => [name, (draw: Draws) => callOf(draw, name, method(draw))]),
  );
}

/** Some calls are aborted. If one then rejects with the reason of the signal, it must have no effect. */
export function callOf(draw: Draws, name: string, { send: sendOnce, takesId = false, ...rest }: LibraryCall): Call {
  const { library, cluster } = draw.session;
  const send = takesId && !cluster.haveFaultsEnded && draw.chance(0.15) ? repeating(draw, sendOnce) : sendOnce;
  if (cluster.haveFaultsEnded || !draw.chance(0.05)) return { ...rest, name, send: () => send(library, {}) };
  const abort = new AbortController();
  const delayMs = draw.of([0, 1, 10, 200, 1000]) * draw.random.next();
  cluster.timeline.after(delayMs, () => abort.abort(new ProaError("STOPPING", "the call was aborted")));
  const tolerates = [...(rest.tolerates ?? []), "STOPPING", "OUTCOME_UNKNOWN"] as const;
  return { ...rest, name, tolerates, send: () => send(library, { signal: abort.signal }) };
}

function repeating(draw: Draws, send: LibraryCall["send"]): LibraryCall["send"] {
  return async (client, limits) => {
    const requestId = newRequestId(draw.session);
    const first = await send(client, { ...limits, requestId }).catch(asProaError);
    await draw.session.sleep(draw.roundTripsMs(2));
    const second = await send(client, { ...limits, requestId }).catch(asProaError);
    const response = outcomeOfBoth(requestId, { first, second });
    // A renewal without its id would have the same response.
    const id = parseRequestId(requestId);
    if (id !== null) draw.reference.indexOfRequest(id);
    return response;
  };
}

export function putCall(put: Put & KeyCommand): LibraryCall {
  const options = { ...putOptionsOf(put), ...annotationOptionsOf(put) };
  return {
    input: put,
    takesId: true,
    send: (client, limits) => client.put(keyBytes(put.key), valueBytes(put), { ...limits, ...options }),
    ...expectCommand(put, (response) => writeResult(response, { lease: response.lease?.id })),
  };
}

export function txnCall(input: Transaction & KeyCommand): LibraryCall {
  const txn = { if: input.conditions.map(conditionOf), then: input.then.map(stepOf), else: input.else.map(stepOf) };
  const options = { ...annotationOptionsOf(input), large: input.then.length > txnOperationsMax, allowAnyPrefix: true };
  return {
    input: { ...txn, annotation: input.annotation },
    takesId: true,
    send: (client, limits) => client.txn(txn, { ...limits, ...options }),
    ...expectCommand(input, ({ revision, txn: outcome }) => ({
      revision,
      succeeded: outcome?.succeeded,
      results: outcome?.operations.map((result, at) => {
        if (result.kind !== "query") return result;
        const items = result.found.map((one) => itemOf(one));
        const { kind } = (outcome.succeeded ? input.then : input.else)[at] ?? {};
        return kind === "get" ? { kind, item: items[0] ?? null } : { kind, page: { items, next: null } };
      }),
    })),
  };
}

function read(draw: Draws): LibraryCall {
  const key = draw.key();
  const options = draw.moment();
  return {
    input: { key, options },
    send: (client, limits) => client.get(keyBytes(key), { ...limits, ...options }),
    ...expectRead(draw, { key }, options, ([found]) => itemOf(found)),
  };
}

export function putOptionsOf({ ifRevision, lease, ttlMs, length }: Put): PutOptions {
  const condition = ifRevision === null ? {} : ifRevision === 0 ? { ifAbsent: true as const } : { ifRevision };
  const large = length > defaultCommandLimits.valueBytesMax;
  return { ...condition, lease: lease || undefined, ttlMs: ttlMs || undefined, large };
}

export function annotationOptionsOf({ annotation }: Pick<KeyCommand, "annotation">): AnnotationOptions {
  if (annotation === undefined) return {};
  return { ...messageOf({ annotation }), [asDeployment]: annotation.isDeployment };
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}

/** The name of `key` relative to a prefix. */
export function nameIn({ start }: KeySpan, key: string): string {
  return textOf(keyBytes(key.slice(start.length)));
}

export function itemOf(
  found: { readonly key: string; readonly version: KeyVersion | null } | undefined,
  keysOnly = false,
): unknown {
  if (found === undefined || found.version === null) return null;
  const { value, length, ...stamps } = found.version;
  return { key: keyBytes(found.key), value: valueBytes({ value, length: keysOnly ? 0 : length }), ...stamps };
}

export function selectionOf({ start, end, isPrefix }: KeySpan & { readonly isPrefix?: boolean }): Selection {
  return isPrefix === true
    ? { prefix: keyBytes(start) }
    : { start: keyBytes(start), ...(end !== openEnd && { end: keyBytes(end) }) };
}

export function watchSelectionOf(keys: Keys): WatchSelection {
  return "key" in keys ? { key: keyBytes(keys.key) } : selectionOf(keys);
}

export function writeResult(
  { status, revision, modRevision, changed }: CommandResponse,
  fields: object = { deleted: changed },
): unknown {
  return status === "ok" ? { ok: true, revision, ...fields } : { ok: false, revision, modRevision };
}

function leaseOf(draw: Draws, store: ReferenceStore, lease: Lease): unknown {
  const { id, ttlMs, bound } = lease;
  return { id, ttlMs, bound, keyCount: keyCountOf(draw, store.keysOn(id)), remainingMs: remainingOf(draw, lease) };
}

function conditionOf({ key, end, target, relation: is, operand }: Condition): TxnCondition {
  const subject = end === undefined ? { key: keyBytes(key) } : { every: selectionOf({ start: key, end }) };
  if (typeof operand !== "number") return { ...subject, is, value: valueBytes(operand) };
  if (target === "lease") return { ...subject, is, lease: operand };
  if (target !== "version")
    return { ...subject, is, ...(target === "mod_revision" ? { modRevision: operand } : { createRevision: operand }) };
  return operand === 0 && is !== "<" ? { ...subject, exists: is !== "=" } : { ...subject, is, version: operand };
}

function stepOf(operation: Operation): TxnStep {
  switch (operation.kind) {
    case "put":
      return { put: keyBytes(operation.key), value: valueBytes(operation), lease: operation.lease };
    case "get":
      return { get: keyBytes(operation.key) };
    case "delete":
      return { delete: keyBytes(operation.key) };
    case "range":
      return { range: selectionOf(operation) };
    case "deleteRange":
      return { deleteRange: selectionOf(operation) };
  }
}

function revertOne(draw: Draws): LibraryCall {
  const key = draw.key();
  const [before, after] = [draw.revision(), Infinity].map((at) => draw.store.find(spanOf({ key }), at)[0]?.version);
  // A key that has existed at neither revision is no difference.
  if (before === undefined && after === undefined) return read(draw);
  const bytes = keyBytes(key);
  const ifRevision = after?.modRevision ?? 0;
  const command =
    before === undefined
      ? ({ kind: "delete", key, ifRevision } as const)
      : ({ ...before, kind: "put", key, ifRevision, ttlMs: 0 } as const);
  return {
    input: command,
    send: (client) =>
      Array.fromAsync(
        revert(revertStoreOf(client), [{ key: bytes, before: stateOf(key, before), after: stateOf(key, after) }]),
      ),
    needs: mayRun(command),
    expect(store) {
      const current = store.keys.get(key);
      const isRetried = isRevertible({ key, before, after }, store) && !isSameState(before, current);
      const { status } = store.execute(isRetried ? { ...command, ifRevision: current?.modRevision ?? 0 } : command);
      if (status === "ok") return [{ outcome: before === undefined ? "deleted" : "restored" }];
      const ofLease = (before?.lease ?? 0) === 0 ? [] : ["lease_expired", "permanent"];
      return [{ outcome: oneOf("unchanged", "conflict", ...ofLease) }];
    },
  };
}

/** The two versions of a key that a revert compares. Undefined is a missing key. */
interface RevertedKey {
  readonly key: string;
  readonly before: KeyVersion | undefined;
  readonly after: KeyVersion | undefined;
}

/** The key has the value and the lease of `after`, or has expired with that lease, and its old lease exists. */
function isRevertible({ key, before, after }: RevertedKey, store: ReferenceStore): boolean {
  const hasEnded = (lease = 0): boolean => lease !== 0 && !store.leases.has(lease);
  const current = store.keys.get(key);
  const isExpired = current === undefined && before !== undefined && hasEnded(after?.lease);
  return (isExpired || isSameState(after, current)) && !hasEnded(before?.lease);
}

function isSameState(one: KeyVersion | undefined, other: KeyVersion | undefined): boolean {
  if (one === undefined || other === undefined) return one === other;
  return one.lease === other.lease && compareValues(one, other) === 0;
}

function stateOf(key: string, version: KeyVersion | undefined): KeyValue | null {
  return version === undefined ? null : new KeyValue(keyBytes(key), valueBytes(version), version);
}
