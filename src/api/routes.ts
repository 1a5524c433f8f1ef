/**
 * The route table of the service port, keyed by method and path. Dispatch, the OpenAPI document and the types of all
 * handlers and clients are derived from it.
 */
import { bytes, choice, consistency, flag, positive, text, integer } from "./parameters.ts";
import type { RouteDefinition } from "./route_definition.ts";
import { keyRoutes } from "./key_routes.ts";

const secret = { "X-Proa-Secret": text("the contents of the file named secret in the --allow-faults directory") };

/** The routes of one space. They address `default` as listed, and any space under `/v1/spaces/{space}`. */
export const spaceRoutes = {
  ...keyRoutes,
  "GET /v1/events": {
    summary: "Stream this node's events, such as elections, votes and replication, as server-sent events",
    needs: "user",
    early: "founding",
    needsReplica: true,
    query: {
      kinds: text("only these kinds or topics, comma-separated"),
      last: positive("at most this many past events", 1_000_000),
      follow: flag("false: send only past events, then close the stream"),
    },
    headers: { "Last-Event-ID": text("resume after the event with this id") },
    response: { events: "nodeEvent" },
    errors: [503],
  },
  "GET /v1/nodes": {
    summary: "Get the status of every node through this node; needs no quorum",
    needs: "user",
    early: "founding",
    response: "nodes",
  },
  "GET /v1/settings": {
    summary: "The settings of the cluster",
    needs: "user",
    response: "settings",
    errors: [503],
  },
  "PATCH /v1/settings": {
    summary: "Change settings of the cluster; returns all of them",
    needs: "root",
    bodyBytesMax: 64 * 1024,
    action: "change settings",
    body: "settingsChange",
    parsesBody: true,
    response: "settings",
    errors: [503, 504],
  },
  "GET /v1/snapshot": {
    summary: "A backup of the whole cluster, or of the space that the path names, for proa backup restore",
    needs: "root", // it has the digests of all passwords
    needsReplica: true,
    query: {
      consistency: consistency("linearizable", "stale"),
      encryption: choice(
        "none: ignores the setting backup_recipients, for a client that encrypts the file itself",
        "none",
      ),
    },
    response: "bytes",
    errors: [503],
  },
  "POST /v1/leader/transfer": {
    summary: "Transfer leadership, by default to the most caught-up node",
    needs: "root",
    action: "transfer leadership",
    example: '{"to":2}, or {} for the most caught-up node',
    body: "transfer",
    response: "transferResult",
    errors: [409, 413, 503, 504],
  },
  "POST /v1/compact": {
    summary: "Compact the history below a revision, ahead of automatic compaction",
    needs: "root",
    action: "compact",
    example: '{"revision":42}',
    body: "compaction",
    response: "compactResult",
    errors: [404, 410, 413, 503, 504],
  },
  "POST /v1/erase": {
    summary: "Evict the stored responses, and remove all compacted versions from the files of every member",
    needs: "root",
    action: "erase",
    example: '{"id":"7f3a"}',
    body: "fileTask",
    response: "fileTaskResult",
    errors: [413, 503, 504],
  },
  "GET /v1/digest": {
    summary: "Hash one page of the keys and values on this node, to compare it with other replicas",
    needs: "root",
    query: {
      start: bytes("the start of the page, inclusive"),
      limit: positive("the maximum number of keys", 0xffff_ffff),
      revision: positive("read at this revision; default: the newest on this node"),
    },
    response: "digest",
    errors: [404, 410, 503],
  },
  "GET /api/status": {
    summary: "Get this node's status; never blocks",
    needs: "user",
    early: "always",
    response: "status",
  },
  "GET /readyz": {
    summary: "Readiness: whether the node can serve a linearizable request",
    needs: "nothing",
    early: "always",
    needsReplica: true,
    response: "liveness",
    alternatives: { 503: "notReady" },
    ignoresQuery: true,
  },
  "GET /rpc": {
    summary: "Upgrade to WebSocket: the binary batch protocol",
    needs: "nothing", // each of its frames is checked
    early: "always",
    alternatives: { 101: "none" },
    ignoresQuery: true,
    errors: [400],
  },
} as const satisfies Record<string, RouteDefinition>;

export const apiRoutes = {
  ...spaceRoutes,
  "GET /v1/spaces": {
    summary: "List spaces with their voters and sizes, starting with default",
    needs: "user",
    query: { consistency: consistency("linearizable", "stale") },
    response: "spaces",
    errors: [503],
  },
  "POST /v1/spaces": {
    summary: "Create a space: a namespace with its own log, revisions, leases and leader",
    needs: "root",
    action: "create a space",
    example: '{"name":"team-a"}, with "voters":[1,2,3] and "quota_bytes":1073741824 where that matters',
    body: "newSpace",
    response: "space",
    errors: [409, 413, 503],
  },
  "GET /v1/spaces/{space}": {
    summary: "One space",
    needs: "user",
    response: "space",
    errors: [404, 503],
  },
  "PATCH /v1/spaces/{space}": {
    summary: "Change the quota or the voters of a space",
    needs: "root",
    action: "change the space",
    example: '{"quota_bytes":2147483648} or {"voters":[1,2,3]}; {"voters":null} for those of the cluster',
    body: "spaceChange",
    response: "spaceChangeResult",
    errors: [404, 413, 503, 504],
  },
  "DELETE /v1/spaces/{space}": {
    summary: "Remove a space and all of its data",
    needs: "root",
    query: { force: flag("remove the space even without a quorum of its voters, whose further writes are then lost") },
    response: "spaceRemoveResult",
    errors: [404, 409, 503, 504],
  },
  "GET /v1/backup": {
    summary: "The backup schedule and the result of its last run",
    needs: "root",
    response: "backupStatus",
  },
  "GET /v1/members": {
    summary: "The members of the cluster, as this node knows them",
    needs: "user",
    early: "founding",
    query: {
      spaces: choice("adds the committed voters of the spaces that this node leads; needs the role root", "led"),
    },
    response: "members",
    errors: [503],
  },
  "POST /v1/members": {
    summary: "Add a learner, promote it, remove a node, or set the voters",
    needs: "root",
    action: "change the members",
    example:
      'one of {"add":{"id":4,"replicate":"host:4004","service":"host:5004"}}, {"promote":4}, ' +
      '{"remove":3}, {"set":[1,2,4]}, and add "plan":true for a dry run',
    body: "memberChange",
    response: "memberChangeResult",
    errors: [404, 409, 413, 503, 504],
  },
  "GET /v1/join": {
    summary: "Get the CA certificate and the leader's address, as the first step of joining with a token",
    needs: "nothing",
    response: "joinOffer",
    errors: [503],
  },
  "POST /v1/join": {
    summary: "Exchange a join token and a public key for a node id and a certificate; only the leader accepts it",
    needs: "nothing", // the join token is the credential
    bodyBytesMax: 16 * 1024,
    action: "join the cluster",
    body: "joinRequest",
    response: "joinGrant",
    errors: [401, 409, 413, 503],
  },
  "GET /v1/join/members": {
    summary: "List the members for a node that joins with its own id; a node certificate or the cluster key suffices",
    needs: "nothing", // the handler accepts peers and users
    early: "founding",
    response: "joinMembers",
  },
  "GET /v1/join/tokens": {
    summary: "List join tokens",
    needs: "root",
    response: "joinTokens",
    errors: [503],
  },
  "POST /v1/join/tokens": {
    summary: "Create a join token, or register a pre-shared token; ttl_ms 0 means no expiry",
    needs: "root",
    bodyBytesMax: 16 * 1024,
    action: "create a join token",
    example: '{"ttl_ms":3600000}',
    body: "joinTokenRequest",
    response: "newJoinToken",
    errors: [413, 503],
  },
  "DELETE /v1/join/tokens/{name}": {
    summary: "Revoke the join token with this id",
    needs: "root",
    response: "revokedJoinToken",
    errors: [404, 503],
  },
  "GET /v1/ca": {
    summary: "Get the cluster's own CA and the state of its rotation",
    needs: "root",
    response: "caStatus",
    errors: [503],
  },
  "POST /v1/ca/rotation": {
    summary: "Start to replace the cluster's own CA, or change when the old CA ends",
    needs: "root",
    action: "rotate the CA",
    example: '{"replace":"FINGERPRINT","overlap_ms":86400000}',
    body: "caRotation",
    response: "caStatus",
    errors: [413, 503],
  },
  "GET /v1/certificates": {
    summary: "List the client certificates that were added or revoked, and have not expired",
    needs: "root",
    response: "clientCertificates",
    errors: [503],
  },
  "POST /v1/certificates": {
    summary: "Add a client certificate to the list; a certificate is also valid without that",
    needs: "root",
    bodyBytesMax: 16 * 1024,
    action: "add the certificate",
    example: '{"certificate":"PEM"}',
    body: "newCertificate",
    response: "clientCertificate",
    errors: [413, 503],
  },
  "POST /v1/certificates/revocations": {
    summary: "Revoke a client certificate permanently; a serial number must be in the list",
    needs: "root",
    bodyBytesMax: 16 * 1024,
    action: "revoke the certificate",
    example: '{"serial":"4F1A09"}',
    body: "certificateRevocation",
    response: "revokedCertificate",
    errors: [413, 503],
  },
  "POST /v1/scrub": {
    summary: "Verify and repair the files of every node now; needs no quorum",
    needs: "root",
    action: "scrub",
    example: '{"id":"7f3a"}',
    body: "scrubTask",
    response: "fileTaskResult",
    errors: [413],
  },
  "POST /v1/level": {
    summary: "Raise the feature level if every member supports it; older versions cannot take part afterwards",
    needs: "root",
    action: "set the feature level",
    example: '{"level":1}',
    body: "level",
    response: "levelResult",
    errors: [409, 413, 503, 504],
  },
  "GET /v1/auth": {
    summary: "Get the authentication status and the current user",
    needs: "nothing",
    early: "founding",
    response: "authStatus",
  },
  "POST /v1/auth": {
    summary: "Enable or disable authentication",
    needs: "root",
    action: "enable or disable authentication",
    example: '{"enabled":true}',
    body: "authSwitch",
    response: "authEnabled",
    errors: [409],
  },
  "POST /v1/auth/expiries": {
    summary: "Between members: exchange the expiries of etcd tokens that are in use",
    needs: "root",
    bodyBytesMax: 64 * 1024,
    action: "exchange the expiries of tokens",
    example: '{"tokens":[]}',
    body: "tokenExpiries",
    response: "tokenExpiries",
    errors: [413],
  },
  "POST /v1/auth/token": {
    summary: "Sign in: a token for a name and a password, to be sent as Authorization: Bearer",
    needs: "nothing",
    action: "sign in",
    example: '{"user":"ada","password":"…"}',
    body: "signIn",
    response: "token",
    errors: [401],
  },
  "GET /v1/users": { summary: "All users", needs: "root", response: "users" },
  "POST /v1/users": {
    summary: "Add a user; the password is null for a user that authenticates with a certificate",
    needs: "root",
    action: "add a user",
    example: '{"name":"ada","password":"…","roles":["app"]}; the password of a user with a certificate is null',
    body: "newUser",
    response: "user",
    errors: [404, 409],
  },
  "GET /v1/users/{name}": { summary: "One user", needs: "user", response: "user", errors: [404] },
  "PATCH /v1/users/{name}": {
    summary: "Change a password, or grant and revoke roles",
    needs: "user",
    action: "change the user",
    example: '{"password":"…"}, {"grant":["app"]} or {"revoke":["app"]}',
    body: "userChange",
    response: "user",
    errors: [404, 409],
  },
  "DELETE /v1/users/{name}": {
    summary: "Delete a user and invalidate the user's tokens",
    needs: "root",
    response: "removeResult",
    errors: [404],
  },
  "GET /v1/roles": {
    summary: "List roles and their permissions",
    needs: "root",
    response: "roles",
  },
  "POST /v1/roles": {
    summary: "Add a role",
    needs: "root",
    action: "add a role",
    example: '{"name":"app","rights":[{"access":"readwrite","prefix":"app/"}]}',
    body: "newRole",
    response: "role",
    errors: [409],
  },
  "GET /v1/roles/{name}": { summary: "One role", needs: "user", response: "role", errors: [404] },
  "PATCH /v1/roles/{name}": {
    summary: "Grant or revoke permissions",
    needs: "root",
    action: "change the role",
    example: '{"grant":[{"access":"read","prefix":"app/"}]} or {"revoke":[{"prefix":"app/"}]}',
    body: "roleChange",
    response: "role",
    errors: [404],
  },
  "DELETE /v1/roles/{name}": {
    summary: "Delete a role, and revoke it from all users",
    needs: "root",
    response: "removeResult",
    errors: [404],
  },
  "GET /v1/machine": {
    summary: "Get diagnostics about the node's host and settings",
    needs: "user",
    early: "founding",
    query: {
      sync: flag("measures the disk, which writes a small file beside the log"),
      files: flag("checks the files that the next start needs"),
    },
    response: "machine",
  },
  "GET /v1/openapi.json": {
    summary: "This document",
    needs: "user",
    early: "founding",
    response: "document",
  },
  "GET /metrics": {
    summary: "Get Prometheus metrics, or OpenMetrics if Accept requests it",
    needs: "user",
    early: "founding",
    response: "metrics",
  },
  "GET /livez": {
    summary: "Liveness: whether the process responds",
    needs: "nothing",
    early: "always",
    response: "liveness",
    ignoresQuery: true,
  },
  "GET /v1/faults": {
    summary: "List the injected network faults",
    needs: "root",
    early: "always", // a fault may be what keeps the node from catching up
    headers: secret,
    response: "faults",
  },
  "POST /v1/faults": {
    summary: "Reload the fault rules from the --allow-faults directory",
    needs: "root",
    early: "always",
    headers: secret,
    response: "faults",
  },
  "GET /v1/demo": {
    summary: "Get a demo's injected faults and running nodes",
    needs: "root",
    headers: secret,
    response: "demo",
  },
  "POST /v1/demo": {
    summary: "Run a demo command to kill, start, pause or partition nodes; returns its --json output",
    needs: "root",
    action: "run the demo command",
    example: '{"command":"kill 1"}',
    headers: secret,
    body: "demoCommand",
    response: "demoResult",
    errors: [409, 413],
  },
} as const satisfies Record<string, RouteDefinition>;

export type RouteName = keyof typeof apiRoutes;

/** A replica of `proa/raft` serves some of the routes above, and these. */
export const replicaRoutes = {
  "GET /v1/status": apiRoutes["GET /api/status"],
  "GET /v1/hash": {
    summary: "Hash the state of the replica at a log index",
    needs: "root",
    query: { index: integer("an index that the replica has not applied yet") },
    response: "stateHash",
  },
} as const satisfies Record<string, RouteDefinition>;

export const allRoutes = { ...apiRoutes, ...replicaRoutes };

export type AnyRouteName = keyof typeof allRoutes;
