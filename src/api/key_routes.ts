/** The rows of the route table for keys, transactions, leases and watches. */
import { consistency, type Parameter, text, positive, flag, type RouteDefinition } from "./route_definition.ts";

const levels = consistency("linearizable", "lease", "stale");
const key: Parameter = { description: "the key, percent-encoded bytes", schema: text };
const range = {
  prefix: { description: "all keys with this prefix", schema: text },
  start: { description: "the start of the range, inclusive", schema: text },
  end: { description: "with start: the end of the range, exclusive", schema: text },
};
const limit: Parameter = { description: "the maximum number of results", schema: positive };
const revision: Parameter = { description: "read at this revision", schema: positive };
const at: Parameter = {
  description: "instead of a revision: an RFC 3339 timestamp, or a duration before now such as 10m",
  schema: { type: "string", examples: ["10m", "2026-03-01T14:30:00Z"] },
};
const entityTags: Parameter["schema"] = { type: "string", examples: ['"42"', '"42", "43"', "*"] };
const ifMatch: Parameter = {
  description: "only if the key has one of these mod revisions, each in double quotes; *: only if it exists",
  schema: entityTags,
};
const ifNoneMatch: Parameter = {
  description: "only if the key has none of these mod revisions; *: only if it does not exist",
  schema: entityTags,
};
const conditions = { "If-Match": ifMatch, "If-None-Match": ifNoneMatch };

const putParameters = {
  lease: { description: "an existing lease: the key is deleted when it ends", schema: positive },
  ttl: { description: "grants a lease for the key alone, such as 30s", schema: text },
  large: { description: "raises the limit on the value from 1 MiB to 7.5 MiB", schema: flag },
};

export const keyRoutes = {
  "GET /v1/kv/{key}": {
    summary: "Read one key",
    needs: "keys",
    query: { consistency: levels, revision, at },
    headers: conditions,
    response: "bytes",
    alternatives: { 304: "none" },
    errors: [404, 410, 412, 503],
  },
  "PUT /v1/kv/{key}": {
    summary: "Write one key",
    needs: "keys",
    takesId: true,
    query: putParameters,
    headers: conditions,
    body: "bytes",
    response: "writeResult",
    errors: [404, 409, 412, 413, 422, 503, 504],
  },
  "DELETE /v1/kv/{key}": {
    summary: "Delete one key",
    needs: "keys",
    takesId: true,
    headers: conditions,
    response: "deleteResult",
    errors: [409, 412, 422, 503, 504],
  },
  "GET /v1/kv": {
    summary: "List keys in byte order, or read the one in the query, as raw bytes",
    needs: "keys",
    query: {
      key,
      ...range,
      limit,
      keys_only: { description: "without the values", schema: flag },
      consistency: levels,
      revision,
      at,
    },
    headers: conditions,
    response: "page",
    alternatives: { 200: "bytes", 304: "none" },
    errors: [404, 410, 412, 503],
  },
  "PUT /v1/kv": {
    summary: "Write the key in the query",
    needs: "keys",
    takesId: true,
    query: { key, ...putParameters },
    headers: conditions,
    body: "bytes",
    response: "writeResult",
    errors: [404, 409, 412, 413, 422, 503, 504],
  },
  "DELETE /v1/kv": {
    summary: "Delete a range of keys in one revision, or the key in the query",
    needs: "keys",
    takesId: true,
    query: { key, ...range },
    headers: conditions,
    response: "deleteResult",
    errors: [409, 412, 422, 503, 504],
  },
  "POST /v1/batch": {
    summary: "Run many operations in their order, each with a result of its own",
    needs: "keys",
    body: "batch",
    response: "batchResults",
    errors: [413],
  },
  "POST /v1/txn": {
    summary: "Run an if/then/else transaction in one revision",
    needs: "keys",
    takesId: true,
    body: "txn",
    response: "txnResult",
    errors: [404, 409, 413, 422, 503, 504],
  },
  "POST /v1/leases": {
    summary: "Grant a lease: keys that are attached to it are deleted when it ends",
    needs: "keys",
    takesId: true,
    body: "grant",
    response: "grantResult",
    errors: [409, 413, 422, 503, 504],
  },
  "GET /v1/leases": {
    summary: "List leases, oldest first",
    needs: "keys",
    query: { after: { description: "the field next of the previous page", schema: positive }, limit },
    response: "leasesPage",
    errors: [503],
  },
  "GET /v1/leases/{id}": {
    summary: "Get the remaining TTL and the keys of a lease",
    needs: "keys",
    query: { start: { description: "only keys from this one on", schema: text }, limit },
    response: "leasePage",
    errors: [404, 503],
  },
  "DELETE /v1/leases/{id}": {
    summary: "Revoke a lease and delete its keys in one revision",
    needs: "keys",
    takesId: true,
    response: "deleteResult",
    errors: [404, 409, 422, 503, 504],
  },
  "POST /v1/leases/{id}/keep-alive": {
    summary: "Renew a lease, resetting its TTL",
    needs: "keys",
    takesId: true,
    response: "grantResult",
    errors: [404, 409, 422, 503, 504],
  },
  "GET /v1/history": {
    summary: "List the retained versions of a key, newest first",
    needs: "keys",
    query: {
      key,
      below: { description: "only versions older than this revision", schema: positive },
      at: { ...at, description: "instead of below: only versions up to this timestamp, or this duration before now" },
      limit,
      consistency: levels,
    },
    response: "history",
    errors: [410, 503],
  },
  "GET /v1/watch": {
    summary: "Every change once and in order, as server-sent events; the id of an event is its revision",
    needs: "keys",
    needsReplica: true,
    query: {
      key,
      ...range,
      from: { description: "the start revision; default: only new changes", schema: positive },
      initial: {
        description: "first send the existing keys as puts of one revision; cannot be combined with from",
        schema: flag,
      },
      previous: { description: "include previous versions", schema: flag },
      only: { description: "only puts, or only deletes", schema: { type: "string", enum: ["put", "delete"] } },
      progress: { description: "send progress notifications with the current revision while idle", schema: flag },
    },
    headers: {
      "Last-Event-ID": { description: "the id of the last event that was seen; overrides from", schema: text },
    },
    response: { events: "watchedRevision" },
    errors: [404, 410, 503],
  },
} as const satisfies Record<string, RouteDefinition>;
