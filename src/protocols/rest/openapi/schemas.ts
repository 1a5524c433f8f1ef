/**
 * The JSON schemas of requests and responses, for the OpenAPI document. A schema is derived from the route's own table
 * or schema if it has one. test/protocols/rest/openapi_test.ts checks the others against real responses.
 */
import { z } from "zod";
import { fieldsOfOp as fieldsOfBatchOp } from "../../../client/keys/batch_operations.ts";
import { alarmKinds } from "../../../lib/alarms.ts";
import { backupStatusShape } from "../../../service/backup/schedule.ts";
import { backupSettingsShape } from "../../../service/backup/settings.ts";
import { settingBounds, settingNames } from "../../../wire/mod.ts";
import { fieldsOfComparison, fieldsOfOp as fieldsOfTxnOp } from "../keys/txn_json.ts";
import { statusOfCode } from "../request/http_errors.ts";

const number = z.int().nonnegative();
const ids = z.array(z.int().positive());
const text = z.string();
const base64 = z.string().meta({ contentEncoding: "base64" });

const duration = text.regex(/^\d+(\.\d+)?(ms|s|m|h|d)$/);

/** The two JSON fields for bytes: the first for valid UTF-8, and the second otherwise. */
function bytes(name: string): Record<string, z.ZodType> {
  return { [name]: text.optional(), [`${name}_b64`]: base64.optional() };
}

const versionFields = { create_revision: number, mod_revision: number, version: number, lease: number };
const keyValue = z.object({ ...bytes("key"), ...bytes("value"), ...versionFields });

/** The format of all errors, over HTTP and on the command line. */
export const errorBody = z.object({
  error: z.object({
    code: z.enum([...Object.keys(statusOfCode), "INTERNAL"]),
    exit: z.int().describe("the exit status of the command line"),
    message: text,
    hint: text.optional(),
    applied: z.enum(["no", "unknown", "yes"]).describe("whether the request took effect"),
    tried: z.array(text),
    revision: number.optional().describe("the mod revision of the key, or the nearest revision that can be read"),
  }),
});

const share = z.number().min(0).max(1);
const linkFault = {
  from: number,
  to: number,
  cut: z.boolean(),
  delay_ms: z.number(),
  jitter_ms: z.number(),
  drop: share,
};
export const faults = z.object({ links: z.array(z.object(linkFault)) });

export const demo = z.object({
  directory: text,
  links: faults.shape.links,
  nodes: z.array(z.object({ id: z.int(), state: z.enum(["running", "paused", "stopped"]) })),
});
export const demoResult = z.looseObject({});

export const writeResult = z.object({
  revision: number,
  mod_revision: number,
  lease: number.optional().describe("the lease that was granted, if the request had a ttl"),
});
export const deleteResult = z.object({ revision: number, deleted: number });

export const page = z.object({
  revision: number,
  applied: number,
  kvs: z.array(keyValue),
  more: z.boolean(),
  next: text.optional().describe("the percent-encoded start of the page that follows"),
});

export const history = z.object({
  revision: number,
  compacted_revision: number,
  applied: number,
  ...bytes("key"),
  versions: z.array(
    z.union([
      z.object({ ...versionFields, ...bytes("value") }),
      z.object({ mod_revision: number, deleted: z.literal(true) }),
    ]),
  ),
  more: z.boolean(),
  below: number.optional().describe("the cursor for older versions, if there are more"),
});

/** The types of the fields of operations and comparisons. Their own tables list which fields each allows. */
const fieldTypes: Readonly<Record<string, z.ZodType>> = {
  ...Object.fromEntries(["key", "value", "prefix", "start", "end"].flatMap((name) => Object.entries(bytes(name)))),
  if_rev: z.int().positive(),
  if_absent: z.boolean(),
  limit: z.int().positive(),
  keys_only: z.boolean(),
  target: z.enum(["value", "version", "create_revision", "mod_revision", "lease"]),
  is: z.enum(["=", "!=", "<", ">"]),
  number,
  exists: z.boolean(),
  lease: z.int().positive(),
  ttl: duration,
};

/** The schemas of `names`, all optional. A name without a description accepts any value, which the test forbids. */
function fields(names: readonly string[]): Record<string, z.ZodType> {
  return Object.fromEntries(names.map((name) => [name, (fieldTypes[name] ?? z.unknown()).optional()]));
}

function operations(table: Readonly<Record<string, readonly string[]>>): z.ZodType {
  return z.union(Object.entries(table).map(([op, names]) => z.strictObject({ op: z.literal(op), ...fields(names) })));
}

export const batch = z.strictObject({ ops: z.array(operations(fieldsOfBatchOp)).min(1) });

export const batchResults = z.object({
  results: z.array(
    z.union([
      z.object({ ok: z.literal(false), ...errorBody.shape }),
      z.object({ ok: z.literal(true), ...writeResult.shape }),
      z.object({ ok: z.literal(true), ...deleteResult.shape }),
      z.object({ ok: z.literal(true), ...bytes("value"), ...versionFields }),
    ]),
  ),
});

export const txn = z.strictObject({
  compare: z.array(z.strictObject(fields(fieldsOfComparison))).optional(),
  then: z.array(operations(fieldsOfTxnOp)).optional(),
  else: z.array(operations(fieldsOfTxnOp)).optional(),
});

export const txnResult = z.object({
  succeeded: z.boolean().describe("whether all comparisons held, so that the then branch ran"),
  revision: number,
  results: z.array(
    z.union([
      z.object({ op: z.literal("put"), mod_revision: number }),
      z.object({ op: z.literal("del"), deleted: number }),
      z.object({ op: z.literal("get"), found: z.literal(true), ...bytes("value"), ...versionFields }),
      z.object({ op: z.literal("get"), found: z.literal(false) }),
      z.object({ op: z.literal("range"), kvs: z.array(keyValue), more: z.boolean(), next: text.optional() }),
      z.object({ op: z.literal("omitted") }),
    ]),
  ),
});

/** The body of `POST /v1/leases`. */
export const grant = z.strictObject({ ttl: duration, id: z.int().positive().optional() });
export const grantResult = z.object({ id: number, ttl_ms: number, revision: number });

const lease = {
  id: number,
  ttl_ms: number,
  remaining_ms: number.describe("by the clock of the leader"),
  bound: z.boolean().describe("whether it was granted with a put, and ends with its last key"),
  key_count: number,
};

export const leasePage = z.object({
  revision: number,
  ...lease,
  keys: z.array(z.object(bytes("key"))),
  more: z.boolean(),
  next: text.optional().describe("the percent-encoded start of the page that follows"),
});

export const leasesPage = z.object({
  revision: number,
  count: number,
  leases: z.array(z.object(lease)),
  more: z.boolean(),
  next: number.optional().describe("the value of the parameter after for the next page"),
});

const version = z.object({ ...bytes("value"), ...versionFields });

/** The data of an event of `/v1/watch`. */
export const watchedRevision = z.object({
  revision: number,
  events: z
    .array(
      z.union([
        z.object({ type: z.literal("put"), ...bytes("key"), ...version.shape, previous: version.optional() }),
        z.object({
          type: z.literal("delete"),
          ...bytes("key"),
          mod_revision: number,
          previous: version.optional(),
        }),
      ]),
    )
    .optional()
    .describe("none in an event named progress"),
  initial: z.literal(true).optional().describe("these keys are the initial state at this revision"),
  more: z.literal(true).optional().describe("the revision continues in the next event"),
});

export const settings = z
  .object(
    Object.fromEntries(
      settingNames.map((name) => [name, z.int().min(settingBounds[name].min).max(settingBounds[name].max)]),
    ),
  )
  .extend(backupSettingsShape.shape);
export const backupStatus = backupStatusShape;
export const settingsChange = z.strictObject(settings.partial().shape);

export const transferResult = z.object({
  from: z.int(),
  to: z.int(),
  term_before: number,
  term: number,
  elapsed_ms: number,
});

const membership = { voters: ids, outgoing: ids, learners: ids, learners_next: ids, retired: ids };
const servers = z.array(z.object({ id: z.int(), replicate: text, service: text }));
const memberSets = z.object({ voters: ids, learners: ids });

export const members = z.object({
  leader: z.int().nullable(),
  ...membership,
  servers,
  spaces: z.array(z.object({ id: z.int(), voters: ids })).optional(),
});
export const memberChangeResult = z.object({ changed: z.boolean(), before: memberSets, after: memberSets });

export const status = z.object({
  cluster_id: z.string().regex(/^[0-9a-f]{32}$/),
  cluster: text,
  node_id: z.int(),
  boot: number.describe("how often the data directory was opened"),
  version: text,
  pid: z.int(),
  uptime_ms: number,
  group: number,
  role: z
    .enum(["follower", "preCandidate", "candidate", "leader", "none"])
    .describe("none: the node does not host the space that was asked for"),
  term: number,
  vote: z.int().nullable(),
  leader: z.int().nullable(),
  commit_index: number,
  applied_index: number,
  first_index: number,
  last_index: number,
  terms: z.array(z.object({ index: number, term: number })).describe("where the last terms of the log begin"),
  snapshot_index: number,
  revision: number.optional(),
  key_count: number.optional(),
  policy_revision: number.describe("the revision of the users and roles that this node has applied"),
  catching_up: z.literal(true).optional().describe("the node has not caught up since its start, and omits the store"),
  health: z
    .object({
      alarms: z.array(z.object({ kind: z.enum(alarmKinds), node: number, message: text })),
      unavailable_spaces: z.array(text),
    })
    .optional(),
  state_hash: z
    .string()
    .regex(/^([0-9a-f]{16})?$/)
    .optional(),
  members: z.object(membership),
  removed: z.boolean(),
  unreadable: text.nullable(),
  level: z
    .object({ known: number, agreed: number })
    .describe("the feature levels that this build supports and that the cluster has agreed on"),
  accepts_strangers: z.boolean().describe("whether the replicate port accepts unauthenticated peers"),
  servers,
  etcd: text.nullable().describe("where this node serves the API of etcd, as host:port"),
  peers: z
    .array(
      z.object({
        id: z.int(),
        match: number,
        next: number,
        lag: number,
        rtt_ms: z.number().nonnegative().nullable(),
        state: z.enum(["probe", "replicate", "snapshot", "reverted", "refused", "unreadable"]),
        active: z.boolean(),
      }),
    )
    .describe("on the leader: the other nodes"),
  load: z
    .object({
      reads: number.describe("keys, ranges and histories that were read from its store"),
      commits: z
        .array(number)
        .describe(
          "cumulative commit latency histogram as leader: entries within 0.125 ms, 0.25 ms and so on to " +
            "8,192 ms, then the total",
        ),
    })
    .describe("counters since the node started"),
  transport: z.object({ kind: text, key: text.nullable() }).catchall(number),
});

const right = z.object({
  space: text,
  access: z.enum(["read", "write", "readwrite"]),
  ...bytes("key"),
  ...bytes("prefix"),
  ...bytes("start"),
  ...bytes("end"),
});
export const user = z.object({
  name: text,
  roles: z.array(text),
  password: z.boolean().describe("whether the user has a password; if not, the user authenticates with a certificate"),
});
export const role = z.object({ name: text, rights: z.array(right) });
export const users = z.object({ users: z.array(user) });
export const roles = z.object({ roles: z.array(role) });
export const removeResult = z.object({ deleted: text });
export const space = z.object({
  name: text,
  id: z.int().describe("the Raft group id, as in /rpc frames; never reused"),
  quota_bytes: number
    .nullable()
    .describe("the size limit for keys and values, beyond which puts are rejected; null: no limit"),
  wanted_voters: ids.nullable().describe("null: the space follows the cluster's voters"),
  voters: ids,
  leader: z
    .int()
    .nullable()
    .describe("this and the following fields are also null if the responding node does not host the space"),
  term: number.nullable(),
  revision: number.nullable(),
  keys: number.nullable(),
  bytes: number.nullable().describe("the size of its keys and values"),
});
export const spaceChangeResult = space.extend({
  moving: z.literal(true).optional().describe("the space did not commit its new voters within the timeout of a PATCH"),
});
export const spaces = z.object({ spaces: z.array(space) });
export const spaceRemoveResult = z.object({ removed: text });
export const authEnabled = z.object({ enabled: z.boolean() });
export const authStatus = z.object({ enabled: z.boolean(), user: text.nullable(), roles: z.array(text) });
export const token = z.object({ token: text, user: text, roles: z.array(text), expires_in_ms: number });
export const machine = z.object({
  node_id: z.int(),
  time: text.describe("the clock of the node, as ISO 8601"),
  machine: text.nullable().describe("identifies the machine that the node runs on"),
  host: text.nullable(),
  runtime: text.nullable(),
  start: z
    .object({
      replicate: text.describe("where it listens for other nodes"),
      service: text,
      directory: text,
      election_timeout_ms: number,
      heartbeat_ms: number,
      needs_certificate: z.boolean().describe("whether clients are served only with a certificate"),
      takes_faults: z.boolean(),
    })
    .nullable(),
  descriptors: z.object({ open: number.nullable(), max: number.nullable() }).nullable(),
  disk: z
    .object({
      file_system: text.nullable(),
      available_bytes: number,
      size_bytes: number,
      log_bytes: number,
      snapshots_bytes: number,
    })
    .nullable(),
  certificates: z
    .array(z.record(z.string(), text))
    .describe("the certificates in use: kind (node or authority), name, from and until"),
  sync_ms: z.number().nullable().describe("with sync=true: the latency of a small disk write, capped at 1500"),
});

export const compactResult = z.object({ revision: number, compacted_revision: number });
export const levelResult = z.object({ agreed: number });

export const nodes = z.object({
  asked: z.int().describe("the responding node"),
  nodes: z.array(
    z.object({
      id: z.int(),
      service: text,
      status: status.nullable().describe("that node's response to GET /api/status; null if it is unreachable"),
      reason: text.nullable().describe("why there is no status"),
      age_ms: number.describe("the age of the status"),
    }),
  ),
});

export const liveness = z.object({ ok: z.literal(true) });
export const notReady = z.object({
  ok: z.literal(false),
  reasons: z.array(text),
  elsewhere: z.array(text).optional().describe("nodes to ask instead of one that was removed"),
});

/** Only the fields that identify an OpenAPI document. */
export const document = z.looseObject({ openapi: text, info: z.looseObject({ title: text, version: text }) });
