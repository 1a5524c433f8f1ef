/**
 * The purpose, parameters and responses of each method of each route in routes.ts. test/protocols/rest/openapi_test.ts compares
 * these entries with the routes and with real responses.
 */
import type { z } from "zod";
import { transferBody } from "../cluster/cluster_routes.ts";
import { authEnabledBody, tokenBody } from "../access/sign_in_routes.ts";
import { newRoleBody, newUserBody, roleChangeBody, userChangeBody } from "../access/user_routes.ts";
import { compactBody } from "../cluster/compact_routes.ts";
import { demoBody } from "../cluster/demo_routes.ts";
import { levelBody } from "../cluster/level_routes.ts";
import { changeBody } from "../cluster/members_routes.ts";
import { newSpaceBody, spaceChangeBody } from "../spaces/space_routes.ts";
import { contentTypes } from "../../../service/metrics/exposition.ts";
import { nodeEvent } from "./event_schemas.ts";
import { joinOperationDocs } from "./join_operations.ts";
import * as shapes from "./schemas.ts";

/** The subset of JSON Schema that parameters need. */
type Schema = Readonly<Record<string, unknown>>;

export interface Parameter {
  readonly description: string;
  readonly schema: Schema;
}

export type Content =
  | { readonly kind: "json"; readonly shape: z.ZodType }
  /** The raw bytes. */
  | { readonly kind: "bytes" }
  /** Lines of text with the given media type. */
  | { readonly kind: "text"; readonly type: string }
  /** Server-sent events, whose data is JSON of this shape. */
  | { readonly kind: "events"; readonly shape: z.ZodType }
  | { readonly kind: "none" };

export interface OperationDoc {
  /** One line, without a full stop. */
  readonly summary: string;
  readonly query?: Readonly<Record<string, Parameter>>;
  readonly headers?: Readonly<Record<string, Parameter>>;
  readonly body?: Content;
  /** The possible bodies of each successful response, by status. */
  readonly responses: Readonly<Record<number, readonly Content[]>>;
  /** The statuses of the errors that are specific to this operation. */
  readonly errors: readonly number[];
}

const text: Schema = { type: "string" };
const flag: Schema = { type: "string", enum: ["true", "false"] };
const positive: Schema = { type: "integer", minimum: 1 };

const consistency = (...levels: readonly string[]): Parameter => ({
  description: "the read consistency; default: linearizable",
  schema: { type: "string", enum: levels },
});
const levels = consistency("linearizable", "lease", "stale");
const key: Parameter = { description: "the key, percent-encoded bytes", schema: text };
const range = {
  prefix: { description: "all keys with this prefix", schema: text },
  start: { description: "the start of the range, inclusive", schema: text },
  end: { description: "with start: the end of the range, exclusive", schema: text },
};
const limit: Parameter = { description: "the maximum number of results", schema: positive };
const revision: Parameter = { description: "read at this revision", schema: positive };
const entityTags: Schema = { type: "string", examples: ['"42"', '"42", "43"', "*"] };
const ifMatch: Parameter = {
  description: "only if the key has one of these mod revisions, each in double quotes; *: only if it exists",
  schema: entityTags,
};
const ifNoneMatch: Parameter = {
  description: "only if the key has none of these mod revisions; *: only if it does not exist",
  schema: entityTags,
};
const conditions = { "If-Match": ifMatch, "If-None-Match": ifNoneMatch };

const secret = {
  "X-Proa-Secret": {
    description: "the contents of the file named secret in the --allow-faults directory",
    schema: text,
  },
};

/** The lease that a put attaches its key to. */
const leaseParameters = {
  lease: { description: "an existing lease: the key is deleted when it ends", schema: positive },
  ttl: { description: "grants a lease for the key alone, such as 30s", schema: text },
};

const json = (shape: z.ZodType): Content => ({ kind: "json", shape });
const bytes: Content = { kind: "bytes" };

/** Keyed by method and path, as in routes.ts. */
export const operationDocs: Readonly<Record<string, OperationDoc>> = {
  "GET /v1/kv/{key}": {
    summary: "Read one key",
    query: { consistency: levels, revision },
    headers: conditions,
    responses: { 200: [bytes], 304: [{ kind: "none" }] },
    errors: [400, 404, 410, 412, 503],
  },
  "PUT /v1/kv/{key}": {
    summary: "Write one key",
    query: leaseParameters,
    headers: conditions,
    body: bytes,
    responses: { 200: [json(shapes.writeResult)] },
    errors: [400, 404, 409, 412, 413, 422, 503, 504],
  },
  "DELETE /v1/kv/{key}": {
    summary: "Delete one key",
    headers: conditions,
    responses: { 200: [json(shapes.deleteResult)] },
    errors: [400, 409, 412, 422, 503, 504],
  },
  "GET /v1/kv": {
    summary: "List keys in byte order, or read the one in the query, as raw bytes",
    query: {
      key,
      ...range,
      limit,
      keys_only: { description: "without the values", schema: flag },
      consistency: levels,
      revision,
    },
    headers: conditions,
    responses: { 200: [json(shapes.page), bytes], 304: [{ kind: "none" }] },
    errors: [400, 404, 410, 412, 503],
  },
  "PUT /v1/kv": {
    summary: "Write the key in the query",
    query: { key, ...leaseParameters },
    headers: conditions,
    body: bytes,
    responses: { 200: [json(shapes.writeResult)] },
    errors: [400, 404, 409, 412, 413, 422, 503, 504],
  },
  "DELETE /v1/kv": {
    summary: "Delete a range of keys in one revision, or the key in the query",
    query: { key, ...range },
    headers: conditions,
    responses: { 200: [json(shapes.deleteResult)] },
    errors: [400, 409, 412, 422, 503, 504],
  },
  "POST /v1/batch": {
    summary: "Run many operations in their order, each with a result of its own",
    body: json(shapes.batch),
    responses: { 200: [json(shapes.batchResults)] },
    errors: [400, 413],
  },
  "POST /v1/txn": {
    summary: "Run an if/then/else transaction in one revision",
    body: json(shapes.txn),
    responses: { 200: [json(shapes.txnResult)] },
    errors: [400, 404, 409, 413, 422, 503, 504],
  },
  "POST /v1/leases": {
    summary: "Grant a lease: keys that are attached to it are deleted when it ends",
    body: json(shapes.grant),
    responses: { 200: [json(shapes.grantResult)] },
    errors: [400, 409, 413, 422, 503, 504],
  },
  "GET /v1/leases": {
    summary: "List leases, oldest first",
    query: { after: { description: "the field next of the previous page", schema: positive }, limit },
    responses: { 200: [json(shapes.leasesPage)] },
    errors: [400, 503],
  },
  "GET /v1/leases/{id}": {
    summary: "Get the remaining TTL and the keys of a lease",
    query: { start: { description: "only keys from this one on", schema: text }, limit },
    responses: { 200: [json(shapes.leasePage)] },
    errors: [400, 404, 503],
  },
  "DELETE /v1/leases/{id}": {
    summary: "Revoke a lease and delete its keys in one revision",
    responses: { 200: [json(shapes.deleteResult)] },
    errors: [400, 404, 409, 422, 503, 504],
  },
  "POST /v1/leases/{id}/keep-alive": {
    summary: "Renew a lease, resetting its TTL",
    responses: { 200: [json(shapes.grantResult)] },
    errors: [400, 404, 409, 422, 503, 504],
  },
  "GET /v1/faults": {
    summary: "List the injected network faults",
    headers: secret,
    responses: { 200: [json(shapes.faults)] },
    errors: [400],
  },
  "POST /v1/faults": {
    summary: "Reload the fault rules from the --allow-faults directory",
    headers: secret,
    responses: { 200: [json(shapes.faults)] },
    errors: [400],
  },
  "GET /v1/demo": {
    summary: "Get a demo's injected faults and running nodes",
    headers: secret,
    responses: { 200: [json(shapes.demo)] },
    errors: [400],
  },
  "POST /v1/demo": {
    summary: "Run a proa demo command to kill, start, pause or partition nodes; returns its --json output",
    headers: secret,
    body: json(demoBody),
    responses: { 200: [json(shapes.demoResult)] },
    errors: [400, 409, 413],
  },
  "GET /v1/history": {
    summary: "List the retained versions of a key, newest first",
    query: {
      key,
      below: { description: "only versions older than this revision", schema: positive },
      limit,
      consistency: levels,
    },
    responses: { 200: [json(shapes.history)] },
    errors: [400, 503],
  },
  "GET /v1/watch": {
    summary: "Every change once and in order, as server-sent events; the id of an event is its revision",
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
    responses: { 200: [{ kind: "events", shape: shapes.watchedRevision }] },
    errors: [400, 404, 410, 503],
  },
  "GET /v1/events": {
    summary: "Stream this node's events, such as elections, votes and replication, as server-sent events",
    query: {
      kinds: { description: "only these kinds or topics, comma-separated", schema: text },
      last: { description: "at most this many past events", schema: positive },
      follow: { description: "false: send only past events, then close the stream", schema: flag },
    },
    headers: {
      "Last-Event-ID": { description: "resume after the event with this id", schema: text },
    },
    responses: { 200: [{ kind: "events", shape: nodeEvent }] },
    errors: [400, 503],
  },
  "GET /v1/settings": {
    summary: "The settings of the cluster",
    responses: { 200: [json(shapes.settings)] },
    errors: [400, 503],
  },
  "PATCH /v1/settings": {
    summary: "Change settings of the cluster; returns all of them",
    body: json(shapes.settingsChange),
    responses: { 200: [json(shapes.settings)] },
    errors: [400, 503, 504],
  },
  "GET /v1/snapshot": {
    summary: "A backup of the whole cluster, or of the space that the path names, for proa snapshot restore",
    query: { consistency: consistency("linearizable", "stale") },
    responses: { 200: [bytes] },
    errors: [400, 503],
  },
  "POST /v1/leader/transfer": {
    summary: "Transfer leadership, by default to the most caught-up node",
    body: json(transferBody),
    responses: { 200: [json(shapes.transferResult)] },
    errors: [400, 409, 413, 503, 504],
  },
  "GET /v1/spaces": {
    summary: "List spaces with their voters and sizes, starting with default",
    query: { consistency: consistency("linearizable", "stale") },
    responses: { 200: [json(shapes.spaces)] },
    errors: [400, 503],
  },
  "POST /v1/spaces": {
    summary: "Create a space: a namespace with its own log, revisions, leases and leader",
    body: json(newSpaceBody),
    responses: { 200: [json(shapes.space)] },
    errors: [400, 409, 413, 503],
  },
  "GET /v1/spaces/{space}": {
    summary: "One space",
    responses: { 200: [json(shapes.space)] },
    errors: [400, 404, 503],
  },
  "PATCH /v1/spaces/{space}": {
    summary: "Change the quota or the voters of a space",
    body: json(spaceChangeBody),
    responses: { 200: [json(shapes.spaceChangeResult)] },
    errors: [400, 404, 413, 503],
  },
  "DELETE /v1/spaces/{space}": {
    summary: "Remove a space and all of its data",
    responses: { 200: [json(shapes.spaceRemoveResult)] },
    errors: [400, 404, 503],
  },
  "GET /v1/backup": {
    summary: "The backup schedule and the result of its last run",
    responses: { 200: [json(shapes.backupStatus)] },
    errors: [400],
  },
  "GET /v1/members": {
    summary: "The members of the cluster, as this node knows them",
    query: {
      spaces: {
        description: "adds the committed voters of the spaces that this node leads; needs the role root",
        schema: { type: "string", enum: ["led"] },
      },
    },
    responses: { 200: [json(shapes.members)] },
    errors: [400, 503],
  },
  "POST /v1/members": {
    summary: "Add a learner, promote it, remove a node, or set the voters",
    body: json(changeBody),
    responses: { 200: [json(shapes.memberChangeResult)] },
    errors: [400, 404, 409, 413, 503, 504],
  },
  "POST /v1/compact": {
    summary: "Compact the history below a revision, ahead of automatic compaction",
    body: json(compactBody),
    responses: { 200: [json(shapes.compactResult)] },
    errors: [400, 404, 410, 413, 503, 504],
  },
  ...joinOperationDocs,
  "POST /v1/level": {
    summary: "Raise the feature level if every member supports it; older versions cannot take part afterwards",
    body: json(levelBody),
    responses: { 200: [json(shapes.levelResult)] },
    errors: [400, 409, 413, 503, 504],
  },
  "GET /v1/nodes": {
    summary: "Get the status of every node through this node; needs no quorum",
    responses: { 200: [json(shapes.nodes)] },
    errors: [400],
  },
  "GET /v1/auth": {
    summary: "Get the authentication status and the current user",
    responses: { 200: [json(shapes.authStatus)] },
    errors: [400],
  },
  "POST /v1/auth": {
    summary: "Enable or disable authentication",
    body: json(authEnabledBody),
    responses: { 200: [json(shapes.authEnabled)] },
    errors: [400, 409],
  },
  "POST /v1/auth/token": {
    summary: "Sign in: a token for a name and a password, to be sent as Authorization: Bearer",
    body: json(tokenBody),
    responses: { 200: [json(shapes.token)] },
    errors: [400, 401],
  },
  "GET /v1/users": { summary: "All users", responses: { 200: [json(shapes.users)] }, errors: [400] },
  "POST /v1/users": {
    summary: "Add a user; the password is null for a user that authenticates with a certificate",
    body: json(newUserBody),
    responses: { 200: [json(shapes.user)] },
    errors: [400, 404, 409],
  },
  "GET /v1/users/{name}": { summary: "One user", responses: { 200: [json(shapes.user)] }, errors: [400, 404] },
  "PATCH /v1/users/{name}": {
    summary: "Change a password, or grant and revoke roles",
    body: json(userChangeBody),
    responses: { 200: [json(shapes.user)] },
    errors: [400, 404, 409],
  },
  "DELETE /v1/users/{name}": {
    summary: "Delete a user and invalidate the user's tokens",
    responses: { 200: [json(shapes.removeResult)] },
    errors: [400, 404],
  },
  "GET /v1/roles": {
    summary: "List roles and their permissions",
    responses: { 200: [json(shapes.roles)] },
    errors: [400],
  },
  "POST /v1/roles": {
    summary: "Add a role",
    body: json(newRoleBody),
    responses: { 200: [json(shapes.role)] },
    errors: [400, 409],
  },
  "GET /v1/roles/{name}": { summary: "One role", responses: { 200: [json(shapes.role)] }, errors: [400, 404] },
  "PATCH /v1/roles/{name}": {
    summary: "Grant or revoke permissions",
    body: json(roleChangeBody),
    responses: { 200: [json(shapes.role)] },
    errors: [400, 404],
  },
  "DELETE /v1/roles/{name}": {
    summary: "Delete a role, and revoke it from all users",
    responses: { 200: [json(shapes.removeResult)] },
    errors: [400, 404],
  },
  "GET /v1/openapi.json": {
    summary: "This document",
    responses: { 200: [json(shapes.document)] },
    errors: [400],
  },
  "GET /api/status": {
    summary: "Get this node's status; never blocks",
    responses: { 200: [json(shapes.status)] },
    errors: [400],
  },
  "GET /v1/machine": {
    summary: "Get diagnostics about the node's host and settings",
    query: { sync: { description: "measures the disk, which writes a small file beside the log", schema: flag } },
    responses: { 200: [json(shapes.machine)] },
    errors: [400],
  },
  "GET /metrics": {
    summary: "Get Prometheus metrics, or OpenMetrics if Accept requests it",
    responses: { 200: Object.values(contentTypes).map((type) => ({ kind: "text", type })) },
    errors: [400],
  },
  "GET /livez": {
    summary: "Liveness: whether the process responds",
    responses: { 200: [json(shapes.liveness)] },
    errors: [],
  },
  "GET /readyz": {
    summary: "Readiness: whether the node can serve a linearizable request",
    responses: { 200: [json(shapes.liveness)], 503: [json(shapes.notReady)] },
    errors: [],
  },
  "GET /rpc": {
    summary: "Upgrade to WebSocket: the binary batch protocol",
    responses: { 101: [{ kind: "none" }] },
    errors: [400],
  },
};
