/** The rows of the route table for keys, transactions, leases and watches. */
import { leasesPageMax } from "../wire/mod.ts";
import {
  bytes,
  choice,
  consistency,
  flag,
  positive,
  revisionMessage,
  text,
  time,
  watchRevisionOf,
} from "./parameters.ts";
import type { RouteDefinition } from "./route_definition.ts";

const levels = consistency("linearizable", "lease", "stale");
const key = bytes("the key, percent-encoded bytes");
const range = {
  prefix: bytes("all keys with this prefix"),
  start: bytes("the start of the range, inclusive"),
  end: bytes("with start: the end of the range, exclusive"),
};
const message = revisionMessage("why the keys are written; the history shows it beside the author");
const limit = positive("the maximum number of results", 0xffff_ffff);
const leaseLimit = positive(limit.description, leasesPageMax);

const readParameters = {
  consistency: levels,
  revision: positive("read at this revision"),
  at: time("instead of a revision: an RFC 3339 timestamp, or a duration before now such as 10m"),
};

const entityTags = { type: "string", examples: ['"42"', '"42", "43"', "*"] };
const conditions = {
  "If-Match": {
    description: "only if the key has one of these mod revisions, each in double quotes; *: only if it exists",
    schema: entityTags,
  },
  "If-None-Match": {
    description: "only if the key has none of these mod revisions; *: only if it does not exist",
    schema: entityTags,
  },
};

const put = {
  needs: "keys",
  takesId: true,
  query: {
    lease: positive("an existing lease: the key is deleted when it ends"),
    ttl: text("grants a lease for the key alone, such as 30s"),
    large: flag("raises the limit on the value from 1 MiB to 7.5 MiB"),
    message,
  },
  headers: conditions,
  body: "bytes",
  response: "writeResult",
  errors: [404, 409, 412, 413, 422, 503, 504],
} as const;

const deletion = {
  needs: "keys",
  takesId: true,
  query: { message },
  headers: conditions,
  response: "deleteResult",
  errors: [409, 412, 413, 422, 503, 504],
} as const;

export const keyRoutes = {
  "GET /v1/kv/{key}": {
    summary: "Read one key",
    needs: "keys",
    query: readParameters,
    headers: conditions,
    response: "bytes",
    alternatives: { 304: "none" },
    errors: [404, 410, 412, 503],
  },
  "PUT /v1/kv/{key}": { ...put, summary: "Write one key" },
  "DELETE /v1/kv/{key}": { ...deletion, summary: "Delete one key" },
  "GET /v1/kv": {
    summary: "List keys in byte order, or read the one in the query, as raw bytes",
    needs: "keys",
    query: {
      key,
      ...range,
      limit,
      keys_only: flag("without the values"),
      ...readParameters,
      count: flag("also count all keys of the range, whatever the limit"),
      search: bytes("only the readable keys that contain this text, in any case of ASCII letters; a page can be empty"),
    },
    headers: conditions,
    response: "page",
    alternatives: { 200: "bytes", 304: "none" },
    errors: [404, 410, 412, 503],
  },
  "PUT /v1/kv": { ...put, summary: "Write the key in the query", query: { key, ...put.query } },
  "DELETE /v1/kv": {
    ...deletion,
    summary: "Delete a range of keys in one revision, or the key in the query",
    query: { key, ...range, message },
  },
  "POST /v1/batch": {
    summary: "Run many operations in their order, each with a result of its own",
    needs: "keys",
    bodyBytesMax: "batchBytesMax",
    action: "run the batch",
    body: "batch",
    parsesBody: true,
    response: "batchResults",
    errors: [413],
  },
  "POST /v1/txn": {
    summary: "Run an if/then/else transaction in one revision",
    needs: "keys",
    takesId: true,
    query: { large: flag("raises the limits to 32,000 comparisons and operations, and to 7.5 MiB"), message },
    bodyBytesMax: "batchBytesMax",
    action: "run the transaction",
    body: "txn",
    parsesBody: true,
    response: "txnResult",
    errors: [404, 409, 413, 422, 503, 504],
  },
  "POST /v1/leases": {
    summary: "Grant a lease: keys that are attached to it are deleted when it ends",
    needs: "keys",
    takesId: true,
    bodyBytesMax: 64 * 1024,
    action: "grant a lease",
    body: "grant",
    parsesBody: true,
    response: "grantResult",
    errors: [409, 413, 422, 503, 504],
  },
  "GET /v1/leases": {
    summary: "List leases, oldest first",
    needs: "keys",
    query: { after: positive("the field next of the previous page"), limit: leaseLimit },
    response: "leasesPage",
    errors: [503],
  },
  "GET /v1/leases/{id}": {
    summary: "Get the remaining TTL and the keys of a lease",
    needs: "keys",
    query: { start: bytes("only keys from this one on"), limit: leaseLimit },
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
    summary: "List the retained versions of a key, or the changes of a range, newest first",
    needs: "keys",
    query: {
      key,
      below: positive("only versions older than this revision"),
      at: time("instead of below: only versions up to this timestamp, or this duration before now"),
      limit: positive("the maximum number of revisions", 0xffff_ffff),
      consistency: levels,
      ...range,
      skip: positive("with below: the field skip of the previous page of a range", 0xffff_ffff),
      values: flag("for a range: include the values, and the previous versions"),
      after: positive("only versions newer than this revision"),
      since: time("omit the versions that were written before this timestamp, or this duration before now"),
      author: text("only versions that this user wrote; lease:expiry selects the deletes of expired leases"),
    },
    response: "history",
    alternatives: { 200: "rangeHistory" },
    errors: [410, 503],
  },
  "GET /v1/deployments": {
    summary: "List the kept deployments and rollbacks of the prefixes in and around a prefix, newest first",
    needs: "keys",
    query: { prefix: bytes("the prefix; default: all keys"), consistency: levels },
    response: "deploymentList",
    errors: [503],
  },
  "GET /v1/types": {
    summary: "List the types that applies have recorded for a range of keys",
    needs: "keys",
    query: { ...range, revision: readParameters.revision, consistency: levels },
    response: "typePage",
    errors: [410, 503],
  },
  "GET /v1/document": {
    summary: "Read the keys of a prefix as one typed JSON document, or wait for the next one",
    needs: "keys",
    query: {
      prefix: bytes("the prefix, which ends with a separator such as a slash; default: all keys"),
      ...readParameters,
      wait: text("how long to wait while the document has the tag in If-None-Match, such as 30s; at most 10m"),
    },
    headers: { "If-None-Match": text("the ETag of the document that the client has") },
    response: "typedDocument",
    alternatives: { 304: "none" },
    errors: [404, 409, 410, 413, 503],
  },
  "GET /v1/watch": {
    summary: "Every change once and in order, as server-sent events; the id of an event is its revision",
    needs: "keys",
    needsReplica: true,
    query: {
      key,
      ...range,
      from: { ...positive("the start revision; default: only new changes"), parse: watchRevisionOf },
      initial: flag("first send the existing keys as puts of one revision; cannot be combined with from"),
      previous: flag("include previous versions"),
      only: choice("only puts, or only deletes", "put", "delete"),
      progress: flag("send progress notifications with the current revision while idle"),
    },
    headers: { "Last-Event-ID": text("the id of the last event that was seen; overrides from") },
    response: { events: "watchedRevision" },
    errors: [404, 410, 503],
  },
} as const satisfies Record<string, RouteDefinition>;
