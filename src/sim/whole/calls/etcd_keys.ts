/** The calls of etcd's KV and Lease services, and their meaning in terms of the reference store. */
import {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RangeResponse,
  type RequestOp,
  sortOrders,
  sortTargets,
  type TxnRequest,
} from "../../../protocols/etcd/proto/kv_messages.ts";
import type { Id } from "../../../protocols/etcd/proto/schema.ts";
import { keyBytes, keyText, storedLeaseId } from "../../../wire/mod.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { type Operation, conflicts, spanOf } from "../../workload/operations.ts";
import type { Condition } from "../../workload/commands.ts";
import { type FoundKey, compareValues, namedValue, valueBytes } from "../../workload/versions.ts";
import { type Requirement, anyUser, mayRun } from "../checks/access.ts";
import { type Call, mapResponse } from "../checks/calls.ts";
import { oneOf } from "../../checks/matches.ts";
import { type CallDraw, type Draws, type Keys, chosenLeaseIds } from "./draws.ts";
import {
  drawMessage,
  etcdCall,
  etcdFailure,
  etcdLeaseIdOf,
  etcdRangeOf,
  etcdStreamCall,
  keyValueOf,
  spanOfEtcd,
} from "./etcd.ts";
import { remainingOf } from "./expectations.ts";
import { unreadable } from "../../model/reference_history.ts";

/** In the order of etcd's enums. */
const relations = ["=", ">", "<", "!="] as const;
const targets = ["version", "create_revision", "mod_revision", "value", "lease"] as const;
const noOperation: RequestOp = {
  request_range: null,
  request_put: null,
  request_delete_range: null,
  request_txn: null,
};

export const etcdKeyCalls: Readonly<Record<string, CallDraw>> = {
  "KV/Range": (draw) => rangeCall(draw, drawRange(draw)),
  "KV/RangeStream"(draw) {
    const filters = { min_mod_revision: 0, max_mod_revision: 0, min_create_revision: 0, max_create_revision: 0 };
    const request = { ...drawRange(draw), ...filters, sort_order: 0, sort_target: 0 };
    const call = mapResponse(etcdStreamCall(draw, "KV/RangeStream", [request]), joinParts);
    // A stream cannot begin again if its revision is compacted.
    return { ...call, ...expectRange(request), tolerates: ["PRECONDITION_FAILED"] };
  },
  "KV/Put"(draw) {
    const request = drawPut(draw);
    return { ...etcdCall(draw, "KV/Put", request), ...expectOperation({ ...noOperation, request_put: request }) };
  },
  "KV/DeleteRange"(draw) {
    const request = drawDelete(draw);
    return {
      ...etcdCall(draw, "KV/DeleteRange", request),
      ...expectOperation({ ...noOperation, request_delete_range: request }),
    };
  },
  "KV/Txn"(draw) {
    const request = draw.chance(0.4) ? drawSwap(draw) : drawTxn(draw, null);
    const operations = [...request.success, ...request.failure];
    return {
      ...txnCall(draw, request),
      isStale: operations.length > 0 && operations.every(({ request_range: range }) => range?.serializable === true),
    };
  },
  "Lease/LeaseGrant"(draw) {
    const request = { ID: draw.chance(0.5) ? 0 : draw.of(chosenLeaseIds), TTL: draw.of([1, 2, 3, 60]) };
    const TTL = Math.max(2, request.TTL);
    return {
      ...etcdCall(draw, "Lease/LeaseGrant", request, ({ ID }) => draw.onGranted(storedLeaseId(ID as Id))),
      needs: anyUser,
      expect(store, next) {
        const granted = [...next.leases.values()].find(({ id }) => !store.leases.has(id));
        const id = request.ID === 0 ? (granted?.id ?? 0) : storedLeaseId(request.ID).id;
        const etcd = { alias: 0n };
        const { status } = store.execute({ kind: "lease", request: { kind: "grant", id, ttlMs: 1000 * TTL, etcd } });
        return status === "ok" ? { ID: etcdLeaseIdOf(id), TTL } : etcdFailure("leaseExists");
      },
    };
  },
  "Lease/LeaseRevoke": (draw) => revokeLease(draw, draw.lease()),
  "Lease/LeaseKeepAlive": (draw) =>
    renewLeases(
      draw,
      draw.some(1, 3, () => draw.lease()),
    ),
  "Lease/LeaseTimeToLive"(draw) {
    const id = draw.lease();
    const keys = draw.chance(0.6);
    const keysIn = (store: ReferenceStore): readonly string[] => (keys ? store.keysOn(id) : []);
    return {
      ...etcdCall(draw, "Lease/LeaseTimeToLive", { ID: etcdLeaseIdOf(id), keys }),
      needs: (user, store) => keysIn(store).every((key) => user.may("read", { key })),
      expect(store) {
        const lease = store.leases.get(id);
        const times = lease && { TTL: remainingOf(draw, lease, 1000), grantedTTL: Math.round(lease.ttlMs / 1000) };
        return { ID: etcdLeaseIdOf(id), TTL: -1, ...times, keys: keysIn(store).map(keyBytes) };
      },
    };
  },
  "Lease/LeaseLeases": (draw) => ({
    ...etcdCall(draw, "Lease/LeaseLeases", {}),
    needs: anyUser,
    expect: ({ leases }) => ({ leases: Array.from(leases.keys(), (id) => ({ ID: etcdLeaseIdOf(id) })) }),
  }),
};

const rangeCall = (draw: Draws, request: RangeRequest): Call => ({
  ...etcdCall(draw, "KV/Range", request),
  ...expectRange(request),
});

const txnCall = (draw: Draws, request: TxnRequest): Call => ({
  ...etcdCall(draw, "KV/Txn", request),
  ...expectOperation({ ...noOperation, request_txn: request }),
});

const plainPut = (draw: Draws, key: string): RequestOp => ({
  ...noOperation,
  request_put: drawMessage(draw.withoutOptions(), PutRequest, { key: keyBytes(key), value: valueBytes(draw.value()) }),
});

const plainRange = (draw: Draws, keys: Keys): RangeRequest =>
  drawMessage(draw.withoutOptions(), RangeRequest, etcdRangeOf(keys));

/** Calls without options, on the keys that an episode names. */
export const plainEtcdCalls = {
  range: (draw: Draws, keys: Keys): Call => rangeCall(draw, plainRange(draw, keys)),
  delete(draw: Draws, key: string): Call {
    const request = drawMessage(draw.withoutOptions(), DeleteRangeRequest, etcdRangeOf({ key }));
    return {
      ...etcdCall(draw, "KV/DeleteRange", request),
      ...expectOperation({ ...noOperation, request_delete_range: request }),
    };
  },
  /** Reads the key if it exists. */
  create: (draw: Draws, key: string): Call =>
    txnCall(draw, {
      compare: [compareOf(draw.withoutOptions(), { key, target: "version", relation: "=", operand: 0 })],
      success: [plainPut(draw, key)],
      failure: [{ ...noOperation, request_range: plainRange(draw, { key }) }],
    }),
  putAndRange: (draw: Draws, key: string, keys: Keys): Call =>
    txnCall(draw, {
      compare: [],
      success: [plainPut(draw, key), { ...noOperation, request_range: plainRange(draw, keys) }],
      failure: [],
    }),
  /** The transaction of etcd's `Mutex`: creates the key or reads it, and reads the oldest key of the queue. */
  joinQueue(draw: Draws, key: string, lease: number, queue: Keys): Call {
    const put = drawMessage(draw.withoutOptions(), PutRequest, { key: keyBytes(key), lease });
    const first = { ...noOperation, request_range: { ...plainRange(draw, queue), ...byCreation("ASCEND"), limit: 1 } };
    return txnCall(draw, {
      compare: [compareOf(draw, { key, target: "create_revision", relation: "=", operand: 0 })],
      success: [{ ...noOperation, request_put: put }, first],
      failure: [{ ...noOperation, request_range: plainRange(draw, { key }) }, first],
    });
  },
  /** The newest key that was created before `revision`. */
  predecessor: (draw: Draws, queue: Keys, revision: number): Call =>
    rangeCall(draw, {
      ...plainRange(draw, queue),
      ...byCreation("DESCEND"),
      limit: 1,
      max_create_revision: revision - 1,
    }),
};

function byCreation(order: "ASCEND" | "DESCEND"): Pick<RangeRequest, "sort_order" | "sort_target"> {
  return { sort_order: sortOrders.indexOf(order), sort_target: sortTargets.indexOf("CREATE") };
}

function joinParts(parts: readonly { readonly range_response: RangeResponse }[]): object {
  return { ...parts.at(-1)?.range_response, kvs: parts.flatMap((part) => part.range_response.kvs) };
}

export function revokeLease(draw: Draws, id: number): Call {
  const command = { kind: "lease", request: { kind: "revoke", id } } as const;
  return {
    ...etcdCall(draw, "Lease/LeaseRevoke", { ID: etcdLeaseIdOf(id) }),
    needs: mayRun(command),
    expect: (store) =>
      store.execute(command).status === "ok" ? { header: { revision: store.revision } } : etcdFailure("leaseNotFound"),
  };
}

/** The renewals share one stream, which a denial of any of them ends. */
export function renewLeases(draw: Draws, ids: readonly number[]): readonly Call[] {
  const call = etcdStreamCall(
    draw,
    "Lease/LeaseKeepAlive",
    ids.map((id) => ({ ID: etcdLeaseIdOf(id) })),
    ids.length,
  );
  const responses = call.send() as Promise<readonly unknown[]>;
  return ids.map((id, at) => {
    const command = { kind: "lease", request: { kind: "renew", id } } as const;
    return {
      ...call,
      input: id,
      send: async () => (await responses)[at],
      needs: mayRun(command),
      tolerates: ids.length > 1 ? ["FORBIDDEN"] : [],
      expect(store) {
        const { lease } = store.execute(command);
        return { ID: etcdLeaseIdOf(id), TTL: lease?.kind === "granted" ? Math.round(lease.ttlMs / 1000) : 0 };
      },
    };
  });
}

function drawRange(draw: Draws): RangeRequest {
  if (draw.chance(0.2)) {
    // The store has a query of its own for the oldest or newest keys.
    const selection = { ...byCreation(draw.of(["ASCEND", "DESCEND"])), limit: draw.random.integer(1, 3) };
    return drawMessage(draw, RangeRequest, { ...etcdRangeOf(draw.range()), ...selection });
  }
  const keys = etcdRangeOf(draw.chance(0.4) ? { key: draw.key() } : draw.range());
  const order = draw.chance(0.2) && { sort_order: draw.random.integer(0, 2), sort_target: draw.random.integer(0, 4) };
  return drawMessage(draw, RangeRequest, { ...keys, ...order, limit: draw.limit() ?? 0 });
}

function drawPut(draw: Draws): PutRequest {
  const put = draw.put();
  const request = drawMessage(draw, PutRequest, { key: keyBytes(put.key) });
  const value = request.ignore_value ? request.value : valueBytes(put);
  return { ...request, value, lease: request.ignore_lease ? 0 : etcdLeaseIdOf(put.lease) };
}

function drawDelete(draw: Draws): DeleteRangeRequest {
  const keys = etcdRangeOf(draw.chance(0.6) ? { key: draw.key() } : draw.range());
  return drawMessage(draw, DeleteRangeRequest, { ...keys, prev_kv: draw.chance(0.4) });
}

function compareOf(draw: Draws, { key, end, target, relation, operand }: Condition): Compare {
  // The order of the ids that the store keeps under another id is not that of etcd.
  const lease = typeof operand === "number" && relation.endsWith("=") ? etcdLeaseIdOf(operand) : 0;
  return drawMessage(draw, Compare, {
    ...etcdRangeOf(end === undefined ? { key } : { start: key, end }),
    result: relations.indexOf(relation),
    target: targets.indexOf(target),
    create_revision: 0,
    mod_revision: 0,
    [target]: target === "lease" ? lease : typeof operand === "number" ? operand : valueBytes(operand),
  });
}

/** The form of transaction that most programs send. */
function drawSwap(draw: Draws): TxnRequest {
  const put = drawPut(draw);
  const key = keyText(put.key);
  const target = draw.of(["mod_revision", "mod_revision", "create_revision", "version"]);
  const get = { ...noOperation, request_range: drawMessage(draw, RangeRequest, { key: put.key, revision: 0 }) };
  return {
    compare: [
      compareOf(draw, {
        key,
        target,
        relation: draw.of(["=", "=", "=", "!="]),
        operand: target !== "mod_revision" && draw.chance(0.8) ? 0 : draw.modRevision(key),
      }),
    ],
    success: [{ ...noOperation, request_put: put }],
    failure: draw.chance(0.6) ? [get] : [],
  };
}

/** `outer` has the writes of the enclosing branch, which a nested transaction must not repeat. */
function drawTxn(draw: Draws, outer: Operation[] | null): TxnRequest {
  const branch = (writes: Operation[]): readonly RequestOp[] =>
    draw
      .some(0, 3, (): readonly RequestOp[] => {
        if (draw.chance(outer === null ? 0.2 : 0.05)) return [{ ...noOperation, request_txn: drawTxn(draw, writes) }];
        if (draw.chance(0.35)) {
          const range = drawRange(draw);
          return [
            { ...noOperation, request_range: { ...range, revision: Math.min(range.revision, draw.store.revision) } },
          ];
        }
        const request = {
          ...noOperation,
          ...(draw.chance(0.7) ? { request_put: drawPut(draw) } : { request_delete_range: drawDelete(draw) }),
        };
        const write = operationOf(request, draw.store);
        if (writes.some((other) => conflicts(write, other))) return [];
        writes.push(write);
        return [request];
      })
      .flat();
  return {
    compare: draw.some(0, 2, () => compareOf(draw, draw.condition())),
    success: branch(outer ?? []),
    failure: branch(outer ?? []),
  };
}

/** An operation other than a transaction, for the reference store. */
function operationOf(
  { request_put: put, request_delete_range: remove, request_range: range }: RequestOp,
  store: ReferenceStore,
): Operation {
  if (put === null)
    return { kind: remove === null ? "range" : "deleteRange", ...spanOfEtcd(remove ?? (range as RangeRequest)) };
  const key = keyText(put.key);
  const old = store.keys.get(key);
  const { value, length } = put.ignore_value && old !== undefined ? old : namedValue(put.value);
  const lease = put.ignore_lease ? (old?.lease ?? 0) : storedLeaseId(put.lease).id;
  return { kind: "put", key, value, length, lease, ttlMs: 0, ifRevision: null };
}

function conditionOf(compare: Compare): Condition {
  const [{ start: key, end }, target = "version"] = [spanOfEtcd(compare), targets[compare.target]];
  const operand = target === "value" ? namedValue(compare.value) : storedLeaseId(compare[target]).id;
  return { key, end, target, relation: relations[compare.result] ?? "=", operand };
}

function needsOf(request: RequestOp, isNested = false): Requirement {
  const { request_txn: txn, request_put: put, request_delete_range: remove } = request;
  return (user, store) => {
    if (txn !== null) {
      const mayCompare = txn.compare.every((compare) => user.may("read", spanOfEtcd(compare)));
      return mayCompare && [...txn.success, ...txn.failure].every((one) => needsOf(one, true)(user, store));
    }
    const operation = operationOf(request, store);
    const reads = [put?.prev_kv, put?.ignore_value, put?.ignore_lease, remove?.prev_kv].includes(true);
    // The lease of a put that does not run needs no permission.
    const mayNotRun = isNested || (put?.ignore_value === true && !store.keys.has(keyText(put.key)));
    const checked = mayNotRun && operation.kind === "put" ? { ...operation, lease: 0 } : operation;
    return mayRun(checked)(user, store) && (!reads || user.may("read", operation));
  };
}

function expectRange(request: RangeRequest): Pick<Call, "needs" | "expect" | "isStale"> {
  const span = spanOfEtcd(request);
  return {
    needs: (user) => user.may("read", span),
    isStale: request.serializable,
    expect: (store) =>
      rangeFailure(store, request) ?? {
        header: { revision: store.revision },
        ...rangeResponse(request, store.find(span, request.revision || undefined)),
      },
  };
}

function rangeFailure(store: ReferenceStore, { revision }: RangeRequest): object | null {
  const failure = unreadable(store, revision || undefined);
  return failure && etcdFailure(failure.error === "COMPACTED" ? "compacted" : "futureRevision");
}

/** All comparisons see the state before the request, so the chosen operations run as one plain transaction. */
function expectOperation(root: RequestOp): Pick<Call, "needs" | "expect" | "tolerates"> {
  const expect = (store: ReferenceStore, next: ReferenceStore): unknown => {
    const before = store.copy();
    const succeeds = ({ compare }: TxnRequest): boolean => compare.every((one) => before.holds(conditionOf(one)));
    const branchOf = (txn: TxnRequest): readonly RequestOp[] => (succeeds(txn) ? txn.success : txn.failure);
    const flatten = (one: RequestOp): readonly RequestOp[] =>
      one.request_txn === null ? [one] : branchOf(one.request_txn).flatMap(flatten);
    const chosen = flatten(root);
    const putFailures = chosen.flatMap(({ request_put: put }) => {
      if (put === null) return [];
      if ((put.ignore_value || put.ignore_lease) && !before.keys.has(keyText(put.key)))
        return etcdFailure("keyNotFound");
      return put.lease === 0 || before.leases.has(storedLeaseId(put.lease).id) ? [] : etcdFailure("leaseNotFound");
    });
    const readFailures = chosen.flatMap(({ request_range: range }) => (range && rangeFailure(before, range)) ?? []);
    if (putFailures.length > 0) return oneOf(...putFailures, ...readFailures);

    // A read before each operation gives its result or the previous versions.
    const operations = chosen.map((one) => operationOf(one, before));
    const then = operations.flatMap((one): Operation[] => [
      { start: spanOf(one).start, end: spanOf(one).end, kind: "range" },
      one,
    ]);
    const txn = { kind: "txn", conditions: [], then, else: [] } as const;
    const trial = store.copy();
    const results = trial.execute(txn).txn?.operations ?? [];
    // An old revision is read before the writes are proposed, so a compaction may come in between.
    if (readFailures.length > 0 && trial.hasChangedSince(store) && !trial.equals(next)) return oneOf(...readFailures);
    store.execute(txn);
    const responseOf = (one: RequestOp): readonly [string, object] => {
      const { request_txn: nested, request_range: range, request_put: put, request_delete_range: remove } = one;
      if (nested !== null) {
        const responses = branchOf(nested).map((inner) => Object.fromEntries([responseOf(inner)]));
        return ["response_txn", { succeeded: succeeds(nested), responses }];
      }
      const result = results[2 * chosen.indexOf(one)];
      const { found = [], revision = 0 } = result?.kind === "query" ? result : {};
      const previous =
        (put ?? remove)?.prev_kv === true ? found.map(({ key, version }) => keyValueOf(key, version)) : [];
      if (put !== null) return ["response_put", { header: { revision: store.revision }, prev_kv: previous[0] ?? null }];
      if (range === null) return ["response_delete_range", { deleted: found.length, prev_kvs: previous }];
      const keys = range.revision === 0 ? found : before.find(spanOfEtcd(range), range.revision);
      return ["response_range", { header: { revision }, ...rangeResponse(range, keys) }];
    };
    return oneOf({ ...responseOf(root)[1], header: { revision: store.revision } }, ...readFailures);
  };
  // A range that exceeds a page is read after the transaction, when its revision may be compacted.
  const tolerates = root.request_txn === null ? [] : (["FORBIDDEN", "OUTCOME_UNKNOWN"] as const);
  // An old revision may be compacted after the branch was chosen, when the other branch would already run.
  return {
    expect,
    needs: needsOf(root),
    tolerates: namesRevision(root) ? [...tolerates, "PRECONDITION_FAILED"] : tolerates,
  };
}

function namesRevision({ request_range: range, request_txn: txn }: RequestOp): boolean {
  return txn === null ? (range?.revision ?? 0) > 0 : [...txn.success, ...txn.failure].some(namesRevision);
}

function rangeResponse(request: RangeRequest, found: readonly FoundKey[]): object {
  if (request.count_only) return { kvs: [], more: false, count: found.length };
  const { min_mod_revision, max_mod_revision, min_create_revision, max_create_revision, sort_order, sort_target } =
    request;
  const isWithin = (value: number, min: number, max: number): boolean => value >= min && value <= (max || Infinity);
  const limit = request.limit || Infinity;
  // Without a filter or a sort order, etcd reads only one key more than the limit, even if it sorts them.
  const readsAll = min_mod_revision + max_mod_revision + min_create_revision + max_create_revision + sort_order > 0;
  const differenceOf = ({ key, version: a }: FoundKey, { key: other, version: b }: FoundKey): number =>
    [
      key < other ? -1 : 1,
      a.version - b.version,
      a.createRevision - b.createRevision,
      a.modRevision - b.modRevision,
      compareValues(a, b),
    ][sort_target] ?? 0;
  const selected = found
    .slice(0, readsAll ? Infinity : limit + 1)
    .filter(({ version }) => isWithin(version.modRevision, min_mod_revision, max_mod_revision))
    .filter(({ version }) => isWithin(version.createRevision, min_create_revision, max_create_revision))
    .sort((a, b) => (sort_order === 2 ? -1 : 1) * differenceOf(a, b));
  const kvs = selected.slice(0, limit).map(({ key, version }) => keyValueOf(key, version, request.keys_only));
  return { kvs, more: selected.length > limit, count: found.length };
}
