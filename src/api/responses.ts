/** The schemas of responses. Only the OpenAPI document and joining nodes load them; other code uses their types. */
import { z } from "zod";
import type { SettingsJson } from "../lib/cluster/cluster_settings.ts";
import { ids, number, text, access, keyRange, settingFields } from "./schema_parts.ts";
import { statusOfCode } from "./http.ts";
import { attemptCauses, errorReasons } from "../lib/errors.ts";
import { alarmCauses, alarmKinds } from "../lib/cluster/alarms.ts";

const hintParts = z
  .array(z.union([text, z.object({ command: z.array(text) })]))
  .optional()
  .describe("the hint, with each suggested command as an argument list");

/** The format of all errors, over HTTP and on the command line. */
export const errorBody = z.object({
  error: z.object({
    code: z.enum([...Object.keys(statusOfCode), "INTERNAL"]),
    exit: z.int().describe("the exit status of the command line"),
    reason: z.enum(errorReasons).optional().describe("distinguishes some causes within a code"),
    message: text,
    hint: text.optional(),
    applied: z.enum(["no", "unknown", "yes"]).describe("whether the request took effect"),
    tried: z.array(text),
    revision: number.optional().describe("the mod revision of the key, or the nearest revision that can be read"),
    attempts: z.array(z.object({ endpoint: text, cause: z.enum(attemptCauses), message: text })).optional(),
    permission: z
      .object({ space: text, key: text, end: text, lease: number })
      .partial()
      .extend({ user: text, access: z.enum(["read", "write", "root"]) })
      .optional()
      .describe("the permission that a denied request needs; keys are percent-encoded"),
    hint_parts: hintParts,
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

export const settings = z.object(settingFields("response")) as z.ZodType as z.ZodType<SettingsJson>;

export const backupStatus = z.object({
  state: z.enum(["off", "paused", "pending", "ok", "failing", "overdue"]),
  to: text.nullable(),
  interval_ms: z.number().nullable(),
  keep: z.int().nullable(),
  keep_daily: z.int().nullable(),
  keep_weekly: z.int().nullable(),
  recipients: z.array(text).describe("the public keys that backups are encrypted to"),
  encryption_declined: z.literal(true).optional().describe("backup_recipients was set to none"),
  age_ms: z
    .number()
    .nullable()
    .describe("of the last complete backup; before the first, the time since backup_to was set"),
  last: z.object({ at: text, address: text, bytes: z.int(), node: z.int() }).nullable(),
  last_run: z
    .object({ at: text, written: z.boolean(), verified: z.boolean().nullable(), pruned: z.boolean().nullable() })
    .nullable()
    .describe("the outcome of each step; null for a step that was not attempted"),
  error: text.nullable().describe("why the last run failed"),
  reason: z.enum(errorReasons).optional().describe("the cause of the error, if it is not the target itself"),
  warning: text.nullable().describe("always null"),
  unpruned: text.optional().describe("why the target has backups that are exempt from the retention"),
});

export const transferResult = z.object({
  from: z.int(),
  to: z.int(),
  term_before: number,
  term: number,
  elapsed_ms: number,
});

const membership = { voters: ids, outgoing: ids, learners: ids, learners_next: ids, retired: ids };
const storedService = text.optional().describe("the client address in the log, if that port is closed");
const servers = z.array(z.object({ id: z.int(), replicate: text, service: text, stored_service: storedService }));
const memberSets = z.object({ voters: ids, learners: ids });

export const members = z.object({
  leader: z.int().nullable(),
  ...membership,
  servers: z.array(servers.element.extend({ name: text.optional().describe("if the member was started with one") })),
  spaces: z.array(z.object({ id: z.int(), voters: ids })).optional(),
});
const unverified = z
  .array(
    z.object({
      id: z.int(),
      reason: text,
      reads_cache: z.boolean().optional().describe("set if the scrub has passed, but cannot bypass the page cache"),
    }),
  )
  .optional()
  .describe("the remaining members whose files were not verified before a removal");

export const memberChangeResult = z.object({
  changed: z.boolean(),
  before: memberSets,
  after: memberSets,
  removed: ids.optional().describe("for set: the unlisted voters, which leave permanently"),
  needs_ca_rotation: z.boolean().optional().describe("set if a removed member still has the key of the cluster's CA"),
  revoked_own_certificate: z
    .boolean()
    .optional()
    .describe("set if the request used the certificate of a removed host, which no longer works"),
  unverified,
  recent_scrubs: z
    .array(z.object({ id: z.int(), age_ms: number.describe("how long ago the scrub began") }))
    .optional()
    .describe("the remaining members for which an earlier scrub was accepted before a removal"),
});

const bypassesCache = z
  .boolean()
  .optional()
  .describe(
    "false unless all reads of the scrub provably came from the disk; absent if an older release ran the scrub",
  );

export const scrubPass = z.object({
  started_at: text,
  ended_at: text.describe("for a running pass, the time of its last progress"),
  bytes: number,
  repaired: number.describe("values, entries and files"),
  unrepaired: number,
});

export const fileTaskResult = z.object({
  nodes: z.array(
    z.object({
      id: z.int(),
      state: z
        .enum(["done", "running", "failed"])
        .describe("running: repeat the request with the same id to keep waiting"),
      reason: text.optional().describe("why it has failed"),
      disk_full: z.boolean().optional().describe("set if an erasure has failed for lack of disk space"),
      pass: scrubPass.optional().describe("the result of a scrub"),
      age_ms: number.optional().describe("for a pass that began before the request: how long ago"),
      bypasses_cache: bypassesCache,
    }),
  ),
});

export const status = z.object({
  cluster_id: z.string().regex(/^[0-9a-f]{32}$/),
  lineage: text
    .nullable()
    .optional()
    .describe("the same in a cluster and in its restores; null until a new node has applied the first entries"),
  recovered_from: z
    .array(text)
    .optional()
    .describe("the ids of the clusters that recoveries have replaced, the newest first"),
  cluster: text,
  node_id: z.int(),
  boot: number.describe(
    "grows with each start of the node, but is not a count: a repair adds 1,000, and after the loss of raft.db continues from the Unix time in milliseconds",
  ),
  version: text,
  pid: z.int(),
  uptime_ms: number,
  time: text.optional().describe("the clock of the node, as ISO 8601"),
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
  catching_up: z
    .literal(true)
    .optional()
    .describe("the node has not caught up since its start, and reports the revision 0 and no keys"),
  refill: z
    .object({
      awaited: ids.describe("the voters that must run before a leader can refill the node, and that do not respond"),
      is_only_voter: z.boolean(),
      lost_index: number.describe("the last entry that the node is known to have stored; 0 if that is unknown"),
      unlisted_servers: servers
        .optional()
        .describe("the members that the node has found, and that its log does not list"),
      waiting_logs: z
        .array(z.object({ node: z.int(), index: number, term: number }))
        .optional()
        .describe("the last entries of the other nodes that this node has seen waiting since its start"),
      is_accepted: z
        .literal(true)
        .optional()
        .describe("the loss was accepted, and the node votes for the newest log among the nodes that respond"),
    })
    .optional()
    .describe("the node may have lost acknowledged writes, and does not vote until a leader has refilled it"),
  seen_commits: z
    .array(z.object({ node: z.int(), index: number }))
    .optional()
    .describe("the last committed entry that each other node has reported to be on its disk; a repair compares it"),
  health: z
    .object({
      alarms: z.array(
        z.object({
          kind: z.enum(alarmKinds),
          node: number,
          message: text,
          cause: z.enum(alarmCauses).optional(),
          history_suffices: z
            .boolean()
            .optional()
            .describe("whether dropping history can clear a disk or memory alarm"),
          deletion_suffices: z.boolean().optional().describe("whether deleting keys can clear a disk or memory alarm"),
        }),
      ),
      unavailable_spaces: z.array(text),
      stalled_disks: z
        .array(z.object({ node: number, stalled_ms: number }))
        .optional()
        .describe("the nodes that run, but whose disks complete no write"),
    })
    .optional(),
  spares: ids.optional().describe("on the leader of default: the learners that may replace a voter"),
  moving_spaces: z.array(text).optional().describe("the spaces that this node leads, and whose voters are changing"),
  unmoved_spaces: z
    .array(z.object({ name: text, voter: z.int() }))
    .optional()
    .describe("on the leader of default: the spaces that list a voter that a spare has replaced"),
  inactive_settings: z
    .array(
      z.object({
        name: text,
        space: text,
        cause: z.enum([
          "no_spare",
          "spare_failed",
          "too_few_voters",
          "no_backup_target",
          "paused",
          "no_auto_compaction",
        ]),
        reason: text,
      }),
    )
    .optional()
    .describe("the cluster settings that cannot act, in the spaces that this node leads"),
  scrub: z
    .object({
      last: scrubPass.nullable().describe("the last complete pass over the files of all spaces"),
      running: scrubPass.nullable(),
      bypasses_cache: bypassesCache,
      repairs: number.describe("the values, entries and files that the node has repaired since its start"),
      fetched_bytes: number.describe("the size of the copies that other nodes have sent for those repairs"),
    })
    .optional(),
  storage: z
    .object({
      pinned_bytes: number.describe("the memory that cannot be evicted, in all spaces of the node"),
      pinned_limit_bytes: number.describe("above it, the node raises NOMEMORY"),
      cache_bytes: number.describe("the large values in memory that are or can be moved to disk"),
      cache_limit_bytes: number,
      cache_hits: number,
      cache_misses: number,
      segment_bytes: number,
      garbage_bytes: number.describe("the part of the segments that holds no value of a store"),
    })
    .optional(),
  state_hash: z
    .string()
    .regex(/^([0-9a-f]{16})?$/)
    .optional(),
  members: z.object(membership),
  removed: z.boolean(),
  unreadable: text.nullable().describe("the leader's entry that this build cannot read, with the reason"),
  level: z
    .object({ known: number, agreed: number })
    .describe("the feature levels that this build supports and that the cluster has agreed on"),
  accepts_strangers: z.boolean().describe("whether the peer port accepts unauthenticated peers"),
  servers,
  etcd: text.nullable().describe("where this node serves the API of etcd, as host:port"),
  peers: z
    .array(
      z.object({
        id: z.int(),
        match: number,
        next: number,
        lag: number.describe("the entries that the leader has and the peer is not known to store"),
        rtt_ms: z.number().nonnegative().nullable().describe("the latest heartbeat round trip"),
        state: z
          .enum(["probe", "replicate", "snapshot", "reverted", "refused", "unreadable"])
          .describe(
            "reverted: the peer lost acknowledged entries. refused: it uses another data directory than its bound one. " +
              "unreadable: its version is too old for the next entry",
          ),
        active: z.boolean().describe("false once the peer has been silent for the silence timeout, until it responds"),
        silent_ms: number
          .nullable()
          .optional()
          .describe("since its last response or the election; null while the space is idle"),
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
  transport: z.looseObject({ kind: text, key: text.nullable() }).describe("also has counters"),
});

const right = z.object({ space: text, access, ...keyRange });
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
  moving: z.literal(true).optional().describe("the request has set voters, and has not waited for the move"),
});
export const spaces = z.object({
  spaces: z.array(space),
  reserved: z
    .array(z.object({ name: text, unconfirmed: ids.describe("the nodes that must confirm the removal or leave") }))
    .optional()
    .describe("the names that cannot be used yet, because their removal was forced"),
});
export const spaceRemoveResult = z.object({
  removed: text,
  unconfirmed: ids
    .optional()
    .describe(
      "only after a forced removal: possible voters that have not confirmed it; if they still run, they may accept " +
        "writes that will be lost",
    ),
  roles: z.array(text).optional().describe("the roles that have lost their permissions in the space, if any"),
});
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
  memory: z
    .object({ resident_bytes: number, limit_bytes: number.nullable() })
    .nullable()
    .describe("the memory of the process, and the limit that its alarm refers to"),
  work: z
    .object({
      used_bytes: number,
      limit_bytes: number,
      waits: number.describe("how often work had to wait in the last 5 to 10 minutes"),
      largest: z
        .object({ user: text.nullable(), address: text.nullable(), percent: number })
        .nullable()
        .describe("the user, or else the address, that has held the most memory in that time"),
      open_percent: number
        .optional()
        .describe("how much of their room the connections, streams and watches take, if at least half"),
    })
    .optional()
    .describe("the memory budget for work in flight; only for root"),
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
    .array(z.object({ kind: z.enum(["node", "authority"]), name: text, from: text.optional(), until: text }))
    .describe("the certificates in use"),
  files: z
    .object({
      problems: z.array(
        z.object({
          message: text,
          hint: text.nullable(),
          hint_parts: hintParts,
          is_value: z.literal(true).optional().describe("set if the message names keys without an intact copy"),
        }),
      ),
      file_systems: z.array(
        z.object({
          path: text,
          available_bytes: number,
          size_bytes: number,
          inodes: z.object({ available: number, size: number }).nullable(),
        }),
      ),
    })
    .optional()
    .describe("with files=true: the unusable files of the node, and each file system that it writes to"),
  sync_ms: z.number().nullable().describe("with sync=true: the latency of a small disk write, capped at 1500"),
});

export const stateHash = z.object({
  index: number.describe("the index of the hash; without one, the index that the replica has reached"),
  sequence: number,
  hash: text.nullable().describe("null if the replica was past the index, did not reach it, or did not finish in time"),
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
      cause: z.enum(attemptCauses).optional().describe("set if the node did not respond, such as timeout"),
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

const cluster = { cluster: text, cluster_id: text, servers };

/** An offer is not trusted until the token has confirmed `ca`. */
export const caStatus = z.object({
  ca: text.describe("the certificates of the trusted CAs in PEM, the newest first"),
  fingerprint: text.describe("the SHA-256 of the certificate of the CA that signs"),
  previous: z
    .object({
      fingerprint: text,
      ends_at: text.describe("the deadline; without a deadline, when the last certificate in held_by expires"),
      awaits_clients: z
        .boolean()
        .optional()
        .describe("true if this CA has no deadline, and ends once held_by is empty"),
    })
    .nullable()
    .describe("the CA that a rotation is replacing"),
  held_by: z
    .array(
      z.object({
        serial: text,
        name: text,
        machine: text.nullable().describe("null if no machine has presented the certificate"),
        renewable: z.boolean(),
        shared: z.boolean().describe("whether other machines use the same key"),
        lifetime_ms: z.number().optional().describe("the lifetime that it was issued with; absent if unknown"),
        expires_at: text,
      }),
    )
    .optional()
    .describe("the listed certificates that still need the previous CA, once for each machine"),
  ended: z
    .object({ fingerprint: text.nullable().describe("null if release 0.7.0 or earlier has ended it"), at: text })
    .nullable()
    .optional()
    .describe("the CA that the last finished rotation has ended"),
  waiting_for: ids.describe("the members that have not yet applied the last step of a rotation"),
  missed_by: ids.describe("the members that a forced rotation has left out, until they return"),
  exposed_to: ids.describe("the removed or left-out members that may expose the key of the CA that signs"),
  inherited: z.boolean().optional().describe("whether that CA is from before a restore or recovery"),
  limits_caller: z
    .boolean()
    .optional()
    .describe("only for GET: whether the next rotation limits the certificate of this request to keys"),
});

export * from "./certificate_schemas.ts";

export const joinOffer = z.object({
  ca: text,
  /** Authenticates `ca` to the holder of the token; null if the cluster does not know the token. */
  proof: text.nullable(),
  /** The service address of the leader. */
  leader: text,
  time_ms: z.number(),
});

export const joinGrant = z.object({
  ...cluster,
  id: z.int(),
  certificate: text,
  replaces: z.int().nullable(),
  unverified,
});

/** The part of the status that a node started with `--id` needs. */
export const joinMembers = z.object({
  ...cluster,
  removed: z.boolean(),
  members: z.object({ voters: z.array(z.int()), outgoing: z.array(z.int()), retired: z.array(z.int()) }),
});

const joinToken = z.strictObject({ id: text, expires_at: text.nullable(), expired: z.boolean() });
export const joinTokens = z.strictObject({ tokens: z.array(joinToken) });
export const newJoinToken = joinToken.extend({ token: text });
export const revokedJoinToken = z.strictObject({ revoked: text });
