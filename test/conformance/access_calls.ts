/**
 * A request for every call of a node, with the permission that it needs. Requests with keys address `secret/`, which
 * only the role root may use.
 */
import type { ByteWriter } from "../../src/lib/bytes/byte_writer.ts";
import * as wire from "../../src/wire/mod.ts";

export interface Sample {
  readonly needs: "nothing" | "user" | "root";
  /** REST: the path and query, if they differ from the name of the call. */
  readonly path?: string;
  /** The JSON body, or the etcd message in its JSON form. */
  readonly body?: unknown;
  readonly frame?: { readonly encode: (writer: ByteWriter) => void; readonly consistency?: "stale" };
  /** It changes something, so a caller that is allowed to make it does not. */
  readonly changes?: true;
  /** It needs no other node. A node that has caught up once may serve it from an old state, under that state's policy. */
  readonly local?: true;
  /** A probe or the node's own progress, which is served before the node has caught up. */
  readonly probe?: true;
}

/** The lease that holds a key under `secret/`. */
export const secretLease = 7;

const base64 = (text: string): string => btoa(text);
const bytes = wire.keyBytes;
const key = base64("secret/key");
const range = { key: base64("secret/"), range_end: base64("secret0") };
const leader = { name: base64("secret"), key, rev: 2, lease: secretLease };

const root = (sample: Partial<Sample> = {}): Sample => ({ needs: "root", ...sample });
const change = (sample: Partial<Sample> = {}): Sample => root({ changes: true, ...sample });
const local = (needs: Sample["needs"], sample: Partial<Sample> = {}): Sample => ({ needs, local: true, ...sample });
const probe = (needs: Sample["needs"] = "nothing"): Sample => local(needs, { probe: true });
/** A read in both consistencies. */
const reads = (path: string): Sample[] => [
  root({ path }),
  local("root", { path: `${path}${path.includes("?") ? "&" : "?"}consistency=stale` }),
];
const command = (encode: (writer: ByteWriter) => void): Sample => change({ frame: { encode } });
const readSecret = (writer: ByteWriter): void => wire.writeGet(writer, bytes("secret/key"));

/** `backups` is the directory that a caller tries to send backups to. */
export function accessSamples(backups: string): Readonly<Record<string, Sample | readonly Sample[]>> {
  return { ...keySamples, ...clusterSamples(backups), ...userSamples, ...frameSamples, ...etcdSamples };
}

const keySamples = {
  "GET /v1/kv/{key}": reads("/v1/kv/secret/key"),
  "PUT /v1/kv/{key}": [
    change({ path: "/v1/kv/secret/new", body: 1 }),
    change({ path: `/v1/kv/app/capture?lease=${secretLease}`, body: 1 }),
  ],
  "DELETE /v1/kv/{key}": change({ path: "/v1/kv/secret/key" }),
  "GET /v1/kv": reads("/v1/kv?prefix=secret/"),
  "PUT /v1/kv": change({ path: "/v1/kv?key=secret/new", body: 1 }),
  "DELETE /v1/kv": change({ path: "/v1/kv?prefix=secret/" }),
  "POST /v1/batch": change({ body: { ops: [{ op: "put", key: "secret/new", value: "1" }] } }),
  "POST /v1/txn": change({
    body: { then: [{ op: "put", key: "app/a", value: "1" }], else: [{ op: "del", key: "secret/key" }] },
  }),
  "GET /v1/leases": { needs: "user" },
  "POST /v1/leases": { needs: "user", changes: true, body: { ttl: "1h" } },
  "GET /v1/leases/{id}": root({ path: `/v1/leases/${secretLease}` }),
  "POST /v1/leases/{id}/keep-alive": change({ path: `/v1/leases/${secretLease}/keep-alive` }),
  "DELETE /v1/leases/{id}": change({ path: `/v1/leases/${secretLease}` }),
  "GET /v1/history": reads("/v1/history?key=secret/key"),
  "GET /v1/deployments": reads("/v1/deployments?prefix=secret/"),
  "GET /v1/types": reads("/v1/types?prefix=secret/"),
  "GET /v1/document": reads("/v1/document?prefix=secret/"),
  "GET /v1/watch": [
    root({ path: "/v1/watch?prefix=secret/&initial=true" }),
    local("root", { path: "/v1/watch?prefix=secret/&from=2" }),
  ],
} as const;

const clusterSamples = (backups: string) =>
  ({
    "GET /v1/events": local("user", { path: "/v1/events?follow=false&last=1" }),
    "GET /v1/nodes": local("user"),
    "GET /v1/settings": { needs: "user" },
    "PATCH /v1/settings": [
      change({ body: { history_bytes: 2 ** 25 } }),
      change({ body: { backup_to: backups, backup_recipients: "none" } }),
    ],
    "GET /v1/snapshot": reads("/v1/snapshot"),
    "POST /v1/leader/transfer": change({ body: {} }),
    "POST /v1/compact": change({ body: { revision: 2 } }),
    "POST /v1/erase": change({ body: {} }),
    "GET /v1/digest": local("root"),
    "GET /api/status": probe("user"),
    "GET /readyz": probe(),
    "GET /livez": probe(),
    "GET /rpc": probe(),
    "GET /v1/spaces": [{ needs: "user" }, local("user", { path: "/v1/spaces?consistency=stale" })],
    "POST /v1/spaces": change({ body: { name: "new" } }),
    "GET /v1/spaces/{space}": { needs: "user", path: "/v1/spaces/team" },
    "PATCH /v1/spaces/{space}": change({ path: "/v1/spaces/team", body: { quota_bytes: 2 ** 30 } }),
    "DELETE /v1/spaces/{space}": change({ path: "/v1/spaces/team" }),
    "GET /v1/backup": local("root"),
    "GET /v1/members": [local("user"), local("root", { path: "/v1/members?spaces=led" })],
    "POST /v1/members": [
      change({ body: { add: { id: 9, replicate: "127.0.0.1:9", service: "127.0.0.1:10" } } }),
      root({ body: { add: { id: 10, replicate: "127.0.0.1:11", service: "127.0.0.1:12" }, plan: true } }),
    ],
    "GET /v1/join": { needs: "nothing" },
    "POST /v1/join": { needs: "nothing", body: {} },
    "GET /v1/join/members": local("user"),
    "GET /v1/join/tokens": root(),
    "POST /v1/join/tokens": change({ body: {} }),
    "DELETE /v1/join/tokens/{name}": change({ path: "/v1/join/tokens/abc" }),
    "GET /v1/ca": root(),
    "POST /v1/ca/rotation": change({ body: { replace: "0".repeat(64) } }),
    "GET /v1/certificates": root(),
    "POST /v1/certificates": change({ body: { certificate: "" } }),
    "POST /v1/certificates/issued": change({ body: { user: "nobody", public_key: "" } }),
    "POST /v1/context": { ...root({ body: {} }), needs: "user" },
    "POST /v1/certificates/revocations": change({ body: { serial: "01" } }),
    "POST /v1/scrub": local("root", { body: {} }),
    "POST /v1/level": local("root", { body: { level: 4 } }),
    "GET /v1/machine": local("user"),
    "GET /v1/openapi.json": local("user"),
    "GET /metrics": local("user"),
    "GET /v1/faults": root(),
    "POST /v1/faults": change(),
    "GET /v1/demo": root(),
    "POST /v1/demo": change({ body: {} }),
  }) as const;

const userSamples = {
  "GET /v1/auth": local("nothing"),
  "POST /v1/auth": change({ body: { enabled: false } }),
  "POST /v1/auth/expiries": local("root", { body: { tokens: [] } }),
  "POST /v1/auth/token": { needs: "nothing", body: { user: "ada", password: "ada" } },
  "GET /v1/users": root(),
  "POST /v1/users": change({ body: { name: "new", password: null, roles: ["root"] } }),
  "GET /v1/users/{name}": root({ path: "/v1/users/root" }),
  "PATCH /v1/users/{name}": [
    change({ path: "/v1/users/ada", body: { grant: ["root"] } }),
    root({ path: "/v1/users/root", body: {} }),
  ],
  "DELETE /v1/users/{name}": change({ path: "/v1/users/spare" }),
  "GET /v1/roles": root(),
  "POST /v1/roles": change({ body: { name: "new" } }),
  "GET /v1/roles/{name}": [root({ path: "/v1/roles/spare" }), root({ path: "/v1/roles/root" })],
  "PATCH /v1/roles/{name}": change({ path: "/v1/roles/app", body: { grant: [{ access: "read", start: "" }] } }),
  "DELETE /v1/roles/{name}": change({ path: "/v1/roles/spare" }),
} as const;

const frameSamples = {
  "frame write": [
    command((writer) => wire.writePut(writer, { key: bytes("secret/new"), value: bytes("1"), ifRevision: null })),
    command((writer) => wire.writeRules(writer, [{ kind: "addRole", name: "raw" }])),
    command((writer) => wire.writeRecordChanges(writer, [{ name: "raw", value: "1" }])),
  ],
  "frame read": [
    root({ frame: { encode: readSecret } }),
    local("root", { frame: { encode: readSecret, consistency: "stale" } }),
  ],
  "frame watch": local("root", {
    frame: {
      consistency: "stale",
      encode: (writer) =>
        wire.writeChanges(writer, {
          ...{ start: bytes("secret/"), end: bytes("secret0") },
          ...{ from: { revision: 2, skip: 0 }, previous: false, only: null },
        }),
    },
  }),
  "frame status": { ...probe("user"), frame: { encode: () => undefined, consistency: "stale" } },
} satisfies Record<string, Sample | Sample[]>;

const etcdCalls: Readonly<Record<string, Sample | readonly Sample[]>> = {
  "Auth/AuthEnable": root(),
  "Auth/AuthDisable": change(),
  "Auth/AuthStatus": local("root"),
  "Auth/Authenticate": { needs: "nothing", body: { name: "ada", password: "ada" } },
  "Auth/UserAdd": change({ body: { name: "etcd", options: { no_password: true } } }),
  "Auth/UserGet": root({ body: { name: "root" } }),
  "Auth/UserList": root(),
  "Auth/UserDelete": change({ body: { name: "spare" } }),
  "Auth/UserChangePassword": change({ body: { name: "spare", password: "new" } }),
  "Auth/UserGrantRole": [change({ body: { user: "ada", role: "root" } }), root({ body: { user: "ada", role: "app" } })],
  "Auth/UserRevokeRole": change({ body: { name: "ada", role: "app" } }),
  "Auth/RoleAdd": change({ body: { name: "etcd" } }),
  "Auth/RoleGet": root({ body: { role: "spare" } }),
  "Auth/RoleList": root(),
  "Auth/RoleDelete": change({ body: { role: "spare" } }),
  "Auth/RoleGrantPermission": change({ body: { name: "app", perm: { permType: 2, ...range } } }),
  "Auth/RoleRevokePermission": change({ body: { role: "app", key: base64("app/"), range_end: base64("app0") } }),
  "KV/Range": [root({ body: range }), local("root", { body: { ...range, serializable: true } })],
  "KV/RangeStream": [root({ body: range }), local("root", { body: { ...range, serializable: true } })],
  "KV/Put": [change({ body: { key } }), change({ body: { key: base64("app/capture"), lease: secretLease } })],
  "KV/DeleteRange": change({ body: range }),
  "KV/Txn": [
    change({ body: { success: [{ request_put: { key: base64("app/a") } }], failure: [{ request_put: { key } }] } }),
    root({ body: { success: [{ request_range: range }] } }),
  ],
  "KV/Compact": change({ body: { revision: 3 } }),
  "Watch/Watch": local("root", { body: { create_request: { ...range, start_revision: 2 } } }),
  "Lease/LeaseGrant": { needs: "user", changes: true, body: { TTL: 3600 } },
  "Lease/LeaseRevoke": change({ body: { ID: secretLease } }),
  "Lease/LeaseTimeToLive": root({ body: { ID: secretLease, keys: true } }),
  "Lease/LeaseLeases": { needs: "user" },
  "Lease/LeaseKeepAlive": change({ body: { ID: secretLease } }),
  "Cluster/MemberList": local("nothing"),
  "Cluster/MemberAdd": change({ body: { peerURLs: ["http://127.0.0.1:13"], isLearner: true } }),
  "Cluster/MemberRemove": change({ body: { ID: 2 } }),
  "Cluster/MemberPromote": change({ body: { ID: 4 } }),
  "Cluster/MemberUpdate": change({ body: { ID: 2, peerURLs: ["http://127.0.0.1:14"] } }),
  "Maintenance/Status": local("nothing"),
  "Maintenance/Alarm": [local("nothing"), change({ body: { action: 1, alarm: 1 } })],
  "Maintenance/Defragment": local("root"),
  "Maintenance/Hash": local("root"),
  "Maintenance/HashKV": local("root"),
  "Maintenance/MoveLeader": change({ body: { targetID: 2 } }),
  "Maintenance/Downgrade": { needs: "nothing" },
  "Maintenance/Snapshot": local("root"),
};

const etcdSamples = {
  ...Object.fromEntries(Object.entries(etcdCalls).map(([method, sample]) => [`/etcdserverpb.${method}`, sample])),
  "/v3lockpb.Lock/Lock": change({ body: { name: base64("secret/lock"), lease: secretLease } }),
  "/v3lockpb.Lock/Unlock": change({ body: { key } }),
  "/v3electionpb.Election/Campaign": change({ body: { name: base64("secret/vote"), lease: secretLease } }),
  "/v3electionpb.Election/Proclaim": change({ body: { leader, value: base64("1") } }),
  "/v3electionpb.Election/Leader": root({ body: { name: leader.name } }),
  "/v3electionpb.Election/Resign": change({ body: { leader } }),
  "/v3electionpb.Election/Observe": root({ body: { name: leader.name } }),
  "/grpc.health.v1.Health/Check": probe(),
  "/grpc.health.v1.Health/Watch": probe(),
  "etcd GET /metrics": local("user"),
  ...Object.fromEntries(
    ["version", "debug/vars", "health", "livez", "livez/serializable_read", "readyz"]
      .concat(
        ["data_corruption", "serializable_read", "linearizable_read", "non_learner"].map((name) => `readyz/${name}`),
      )
      .map((path) => [`etcd GET /${path}`, probe()]),
  ),
};
