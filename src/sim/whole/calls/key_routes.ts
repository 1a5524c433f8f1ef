/** The calls for the rows of the route table that concern keys and leases. The watchers use the remaining row. */
import type { keyRoutes } from "../../../api/key_routes.ts";
import type { Json } from "../../../api/types.ts";
import { jsonBytes, percentEncode } from "../../../lib/text/key_text.ts";
import { errorFromJson } from "../../../lib/errors.ts";
import { type Annotation, keyBytes, keyText } from "../../../wire/mod.ts";
import type { Lease, ReferenceStore } from "../../model/reference_store.ts";
import type { Operation, SimpleCommand } from "../../workload/operations.ts";
import type { CommandResponse, OperationResponse } from "../../workload/responses.ts";
import type { Condition, KeyCommand } from "../../workload/commands.ts";
import { type FoundKey, type KeyVersion, valueBytes } from "../../workload/versions.ts";
import { mayRun } from "../checks/access.ts";
import { type Call, mapResponse } from "../checks/calls.ts";
import type { CallDraw, Draws } from "./draws.ts";
import {
  annotationFieldsOf,
  drawRangeHistory,
  type Expectation,
  expectCommand,
  expectHistory,
  expectLease,
  expectRangeHistory,
  expectRead,
  pageOf,
  remainingOf,
  keyCountOf,
  expectLeases,
} from "./expectations.ts";
import { type RouteArguments, keyFields, keyParameters, routeCall } from "./http.ts";

/** Watchers and the clients of configurations call the other routes. */
export const keyRouteCalls: Readonly<
  Record<
    Exclude<keyof typeof keyRoutes, "GET /v1/watch" | "GET /v1/document" | "GET /v1/deployments" | "GET /v1/types">,
    CallDraw
  >
> = {
  "GET /v1/kv/{key}": (draw) => getKey(draw, "path"),
  "PUT /v1/kv/{key}": (draw) => writeKey(draw, "path", draw.put()),
  "DELETE /v1/kv/{key}": (draw) => writeKey(draw, "path", draw.deletion()),
  "PUT /v1/kv": (draw) => writeKey(draw, "query", draw.put()),
  "GET /v1/kv"(draw) {
    if (draw.chance(0.3)) return getKey(draw, "query");
    const range = draw.range();
    const moment = draw.moment();
    const limit = draw.limit();
    const keysOnly = draw.chance(0.2);
    const count = draw.chance(0.2);
    const query = { ...keyParameters(range), ...moment, limit, keys_only: keysOnly, count };
    const expectation = expectRead(draw, range, moment, (found, header) => ({
      ...header,
      ...pageJson(found, limit, keysOnly),
      count: count ? found.length : undefined,
    }));
    return {
      ...routeCall(draw, "GET /v1/kv", { query }),
      ...expectation,
      // The keys are counted by a second read at the revision of the page.
      ...(count && { tolerates: ["TIME_UNKNOWN", "COMPACTED", "FUTURE_REVISION"] }),
    };
  },
  "DELETE /v1/kv"(draw) {
    if (draw.chance(0.5)) return writeKey(draw, "query", draw.deletion());
    const range = deletable(draw.range());
    const annotation = draw.message();
    return {
      ...routeCall(draw, "DELETE /v1/kv", { query: { ...keyParameters(range), ...messageParameter(annotation) } }),
      ...expectWrite({ kind: "deleteRange", ...range, annotation }),
    };
  },
  "POST /v1/batch"(draw) {
    const operations = draw.some(1, 5, (): Operation => {
      const kind = draw.of(["put", "put", "put", "get", "get", "delete", "deleteRange"]);
      if (kind === "put" || kind === "delete") return kind === "put" ? draw.put() : draw.deletion();
      return kind === "get" ? { kind, key: draw.key() } : { kind, ...draw.range() };
    });
    return batchCalls(draw, operations);
  },
  "POST /v1/txn"(draw) {
    const txn = { ...draw.txn(), annotation: draw.message() };
    const query = { large: draw.chance(0.2) || undefined, ...messageParameter(txn.annotation) };
    const body = {
      compare: txn.conditions.map(conditionJson),
      then: txn.then.map(operationJson),
      else: txn.else.map(operationJson),
    };
    return {
      ...routeCall(draw, "POST /v1/txn", { body, query }),
      ...expectCommand(txn, ({ revision, txn: outcome }) => ({
        revision,
        succeeded: outcome?.succeeded,
        results: outcome?.operations.map((result, at) =>
          resultJson(result, (outcome.succeeded ? txn.then : txn.else)[at]),
        ),
      })),
    };
  },
  "POST /v1/leases"(draw) {
    const request = { kind: "grant", id: draw.newLeaseId(), ttlMs: draw.ttlMs() } as const;
    const call = routeCall(draw, "POST /v1/leases", {
      body: { ttl: `${request.ttlMs}ms`, id: request.id || undefined },
    });
    return {
      ...mapResponse(call, draw.onGranted),
      ...expectCommand({ kind: "lease", request }, grantJson),
    };
  },
  "POST /v1/leases/{id}/keep-alive"(draw) {
    const request = { kind: "renew", id: draw.lease() } as const;
    return {
      ...routeCall(draw, "POST /v1/leases/{id}/keep-alive", { name: request.id }),
      ...expectCommand({ kind: "lease", request }, grantJson),
    };
  },
  "DELETE /v1/leases/{id}"(draw) {
    const request = { kind: "revoke", id: draw.lease() } as const;
    return {
      ...routeCall(draw, "DELETE /v1/leases/{id}", { name: request.id }),
      ...expectCommand({ kind: "lease", request }, ({ revision, changed }) => ({ revision, deleted: changed })),
    };
  },
  "GET /v1/leases"(draw) {
    const query = { limit: draw.limit(), after: draw.store.leases.get(draw.lease())?.granted };
    return {
      ...routeCall(draw, "GET /v1/leases", { query }),
      ...expectLeases(query, (lease, store) => leaseJson(draw, store, lease), undefined),
    };
  },
  "GET /v1/leases/{id}"(draw) {
    const id = draw.lease();
    const limit = draw.limit();
    const start = draw.chance(0.3) ? draw.key() : "";
    return {
      ...routeCall(draw, "GET /v1/leases/{id}", { name: id, query: { limit, start } }),
      ...expectLease(draw, { id, limit, start }, (lease, { page, last }, store) => {
        if (lease === undefined) return { error: "LEASE_NOT_FOUND" };
        return { ...leaseJson(draw, store, lease), keys: page.map((key) => keyFields({ key })), ...cursorJson(last) };
      }),
    };
  },
  "GET /v1/history"(draw) {
    if (draw.chance(0.5)) return listChanges(draw);
    const key = draw.key();
    const limit = draw.limit();
    const { consistency, revision: below, at } = draw.moment();
    const { times } = draw.session.cluster.ledger.of(draw.session.space);
    const call = routeCall(draw, "GET /v1/history", { query: { key, limit, consistency, below, at } });
    if (at !== undefined) {
      // A compaction may remove versions after the time was resolved.
      const beginsWith =
        (found: FoundKey | undefined) =>
        ([first]: readonly { mod_revision: number; deleted?: true }[] = []) =>
          first === undefined ||
          (found === undefined ? first.deleted === true : first.mod_revision === found.version.modRevision);
      return {
        ...call,
        ...expectRead(draw, { key }, { consistency, at }, ([found]) => ({
          error: undefined,
          versions: beginsWith(found),
        })),
      };
    }
    return {
      ...call,
      ...expectHistory(key, { consistency, below, limit }, ({ page, last }, { revision, compactedRevision }) => {
        const versions = page.map((change) => ({
          ...(versionJson(change.version) ?? { mod_revision: change.revision, deleted: true }),
          author: change.author || undefined,
          ...annotationFieldsOf(change),
          time: (time?: string) =>
            time === undefined || !times.isChecked || Date.parse(time) / 1000 === times.secondOf(change.revision),
        }));
        return {
          revision,
          compacted_revision: compactedRevision,
          versions,
          more: last !== undefined,
          below: last?.revision,
        };
      }),
    };
  },
};

/** One call for each operation of the batch. */
export function batchCalls(draw: Draws, operations: readonly Operation[]): readonly Call[] {
  const batch = routeCall(draw, "POST /v1/batch", { body: { ops: operations.map(operationJson) } });
  const response = batch.send() as Promise<{ readonly results: readonly unknown[] }>;
  const sequence = { position: 0 };
  return operations.map((operation, at): Call => ({
    name: `operation ${at + 1} of a batch`,
    input: operation,
    sequence,
    async send() {
      const result = (await response).results[at];
      const error = errorFromJson(result, { code: "INTERNAL" });
      if (error !== null) throw error;
      return result;
    },
    ...(operation.kind === "get" || operation.kind === "range"
      ? expectRead(
          draw,
          operation,
          { consistency: "linearizable" },
          ([found]) => versionJson(found?.version) ?? { error: "NOT_FOUND" },
        )
      : expectWrite(operation)),
  }));
}

function listChanges(draw: Draws): Call {
  const range = draw.range();
  const options = drawRangeHistory(draw);
  const call = routeCall(draw, "GET /v1/history", { query: { ...keyParameters(range), ...options, values: true } });
  return {
    ...mapResponse(call, (page: Json<"rangeHistory">) => ({
      ...page,
      compactedRevision: page.compacted_revision,
      hasMore: page.more,
    })),
    ...expectRangeHistory(range, options, ({ key, version, previous, annotation }) => ({
      ...annotationFieldsOf({ annotation }),
      event: {
        type: version === null ? "delete" : "put",
        ...keyFields({ key }),
        ...versionJson(version),
        previous: versionJson(previous),
      },
    })),
  };
}

type KeyPlace = "path" | "query";

function keyCall(
  draw: Draws,
  [method, place, key]: readonly ["GET" | "PUT" | "DELETE", KeyPlace, string],
  input: RouteArguments,
) {
  if (place === "path") return routeCall(draw, `${method} /v1/kv/{key}`, { ...input, name: key });
  return routeCall(draw, `${method} /v1/kv`, { ...input, query: { ...input.query, key } });
}

/** The revisions in a conditional header. */
type Tags = "*" | readonly number[] | null;

function drawTags(draw: Draws, key: string): Tags {
  return !draw.chance(0.15)
    ? null
    : draw.chance(0.3)
      ? "*"
      : draw.some(1, 2, () => draw.modRevision(key) || draw.revision());
}

function conditionalHeaders(match: Tags, noneMatch: Tags): Record<string, string> {
  const text = (tags: NonNullable<Tags>): string => (tags === "*" ? tags : tags.map((tag) => `"${tag}"`).join(", "));
  return {
    ...(match !== null && { "if-match": text(match) }),
    ...(noneMatch !== null && { "if-none-match": text(noneMatch) }),
  };
}

function lists(tags: Tags, modRevision: number): boolean | null {
  return tags === null ? null : tags === "*" ? modRevision > 0 : tags.includes(modRevision);
}

function getKey(draw: Draws, place: KeyPlace): Call {
  const key = draw.key();
  const moment = draw.moment();
  const match = drawTags(draw, key);
  const noneMatch = draw.session.options.triesAllNodes === true ? null : drawTags(draw, key);
  return {
    ...keyCall(draw, ["GET", place, key], { query: moment, headers: conditionalHeaders(match, noneMatch) }),
    ...expectRead(draw, { key }, moment, ([found]) => {
      if (found === undefined) return { error: "NOT_FOUND" };
      const { createRevision, modRevision, version, lease } = found.version;
      if (lists(match, modRevision) === false) return { error: "PRECONDITION_FAILED", revision: modRevision };
      const headers = {
        etag: `"${modRevision}"`,
        "x-proa-mod-revision": `${modRevision}`,
        "x-proa-lease": `${lease}`,
        "x-proa-create-revision": `${createRevision}`,
        "x-proa-version": `${version}`,
      };
      return lists(noneMatch, modRevision) === true
        ? { status: 304, headers }
        : { status: 200, headers, bytes: valueBytes(found.version) };
    }),
  };
}

function writeKey(draw: Draws, place: KeyPlace, command: Exclude<SimpleCommand, { kind: "deleteRange" }>): Call {
  const { key, ifRevision } = command;
  const put = command.kind === "put" ? command : null;
  const mayList = ifRevision === null && (put?.ttlMs ?? 0) === 0;
  const match = mayList ? drawTags(draw, key) : ifRevision === null || ifRevision === 0 ? null : [ifRevision];
  const noneMatch = mayList ? drawTags(draw, key) : ifRevision === 0 ? "*" : null;
  const putParameters = put && { ...leaseJsonOf(put), large: draw.chance(0.05) || undefined };
  const annotation = draw.message();
  return {
    ...keyCall(draw, [put === null ? "DELETE" : "PUT", place, key], {
      ...(put && { body: valueBytes(put) }),
      query: { ...putParameters, ...messageParameter(annotation) },
      headers: conditionalHeaders(match, noneMatch),
    }),
    needs: mayRun({ ...command, ifRevision: (match ?? noneMatch) === null ? null : 0 }),
    expect(store, next) {
      const revision = store.keys.get(key)?.modRevision ?? 0;
      if (lists(match, revision) === false || lists(noneMatch, revision) === true)
        return { error: "PRECONDITION_FAILED", revision };
      return expectWrite({ ...command, annotation }).expect?.(store, next);
    },
  };
}

/** A parameter has one character for each byte. */
function messageParameter(annotation: Annotation | undefined): { readonly message: string | undefined } {
  return { message: annotation && keyText(Buffer.from(annotation.message)) };
}

function expectWrite(command: SimpleCommand & KeyCommand): Expectation {
  return expectCommand(command, ({ status, revision, modRevision, changed, lease }) => {
    if (status !== "ok") return { error: "PRECONDITION_FAILED", revision: modRevision };
    return command.kind === "put"
      ? { revision, mod_revision: modRevision, lease: lease?.id }
      : { revision, deleted: changed };
  });
}

function leaseJsonOf({ lease, ttlMs }: { readonly lease: number; readonly ttlMs: number }) {
  return { lease: lease || undefined, ttl: ttlMs === 0 ? undefined : `${ttlMs / 1000}s` };
}

/** A delete takes a prefix without a final separator only as a range. */
function deletable<Keys extends { readonly start: string; readonly isPrefix?: boolean }>(keys: Keys): Keys {
  return keys.start.endsWith("/") ? keys : { ...keys, isPrefix: false };
}

function operationJson(operation: Operation): object {
  const keys = keyFields(operation.kind === "deleteRange" ? deletable(operation) : operation);
  if (operation.kind === "get" || operation.kind === "range") return { op: operation.kind, ...keys };
  const ifRevision = operation.kind === "deleteRange" ? null : operation.ifRevision;
  const condition = ifRevision === 0 ? { if_absent: true } : { if_rev: ifRevision ?? undefined };
  if (operation.kind !== "put") return { op: "del", ...keys, ...condition };
  return { op: "put", ...keys, ...condition, ...jsonBytes("value", valueBytes(operation)), ...leaseJsonOf(operation) };
}

function conditionJson({ key, end, target, relation: is, operand }: Condition): object {
  const subject = keyFields(end === undefined ? { key } : { start: key, end });
  if (typeof operand !== "number") return { ...subject, is, ...jsonBytes("value", valueBytes(operand)) };
  const isExistence = target === "version" && operand === 0 && is !== "<";
  return isExistence ? { ...subject, exists: is !== "=" } : { ...subject, target, is, number: operand };
}

function resultJson(result: OperationResponse, operation: Operation | undefined): object {
  if (result.kind === "put") return { op: "put", mod_revision: result.modRevision };
  if (result.kind === "delete") return { op: "del", deleted: result.deleted };
  if (operation?.kind === "range") return { op: "range", ...pageJson(result.found) };
  return { op: "get", found: result.found.length > 0, ...versionJson(result.found[0]?.version) };
}

export function versionJson(found: KeyVersion | null | undefined, keysOnly = false): object | undefined {
  if (found === null || found === undefined) return undefined;
  const { createRevision, modRevision, version, lease } = found;
  const value = keysOnly ? { value: undefined } : jsonBytes("value", valueBytes(found));
  return { ...value, create_revision: createRevision, mod_revision: modRevision, version, lease };
}

function pageJson(found: readonly FoundKey[], limit?: number, keysOnly = false): object {
  const { page, last } = pageOf(found, limit);
  return {
    kvs: page.map((one) => ({ ...keyFields(one), ...versionJson(one.version, keysOnly) })),
    ...cursorJson(last?.key),
  };
}

function cursorJson(lastKey: string | undefined): object {
  return { more: lastKey !== undefined, next: lastKey && percentEncode(keyBytes(`${lastKey}\0`)) };
}

function grantJson({ revision, lease }: CommandResponse): object {
  return { revision, id: lease?.id, ttl_ms: lease?.kind === "granted" && lease.ttlMs };
}

function leaseJson(draw: Draws, store: ReferenceStore, lease: Lease): object {
  const { id, ttlMs, bound } = lease;
  return {
    id,
    ttl_ms: ttlMs,
    bound,
    key_count: keyCountOf(draw, store.keysOn(id)),
    remaining_ms: remainingOf(draw, lease),
  };
}
