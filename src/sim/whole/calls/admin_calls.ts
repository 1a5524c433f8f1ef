/**
 * The calls for the routes and etcd methods that do not concern keys. A row without an entry here is drawn from its own
 * description, and checked against the access and the response schema that it declares.
 */
import { keyRoutes } from "../../../api/key_routes.ts";
import type { RouteDefinition } from "../../../api/route_definition.ts";
import { type RouteName, apiRoutes } from "../../../api/routes.ts";
import { defaultSettings, defaultSpace } from "../../../wire/mod.ts";
import { check } from "../../run/violation.ts";
import { anyUser, rootOnly } from "../checks/access.ts";
import { type BackupClaim, checkBackup, floorsBefore } from "../checks/backups.ts";
import { type Call, mapResponse } from "../checks/calls.ts";
import { matches, oneOf } from "../../checks/matches.ts";
import type { CallDraw, Draws } from "./draws.ts";
import { drawMessage, etcdCall, etcdFailure, etcdRangeOf, etcdStreamCall } from "./etcd.ts";
import { etcdKeyCalls } from "./etcd_keys.ts";
import { type RouteArguments, routeCall } from "./http.ts";
import { accesses, drawPolicyChange, policyCall, roleNames, selectedBy, success, userNames } from "./policy_calls.ts";
import { unsimulatedReason } from "../coverage.ts";
import { workBytesMin } from "../plan.ts";
import type { Session } from "../clients/session.ts";
import * as responses from "../../../api/responses.ts";

/** A space that comes and goes, and has no keys. */
export const temporarySpace = "t";
const absentMember = 99;
const schemas = new Map(Object.entries(responses));

export const adminRouteCalls = {
  "GET /v1/events": (draw) =>
    plainRoute(draw, "GET /v1/events", { query: { follow: false, last: 2, kinds: "election" } }),
  // A node that has not caught up serves its status under the policy that it has.
  "GET /api/status": (draw) => ({ ...plainRoute(draw, "GET /api/status"), host: undefined }),
  "GET /v1/backup": (draw) => ({ ...plainRoute(draw, "GET /v1/backup"), isStale: true }),
  "GET /v1/settings": (draw) => ({
    ...plainRoute(draw, "GET /v1/settings"),
    isStale: false,
    expect: ({ settings }) => ({
      ...settings,
      history_age: undefined,
      history_deployments: (count = defaultSettings.history_deployments) => count === settings.history_deployments,
    }),
  }),
  "PATCH /v1/settings"(draw) {
    const { space, cluster } = draw.session;
    if (
      space === defaultSpace &&
      draw.session.options.user !== "root" &&
      cluster.ledger.policy.enabled &&
      draw.chance(0.5)
    ) {
      const body = { backup_to: `/b${draw.mix.count++}`, backup_recipients: "none" };
      return {
        ...plainRoute(draw, "PATCH /v1/settings", { body }),
        hasEffect: () => cluster.ledger.backupTargets.has(body.backup_to),
      };
    }
    const name = draw.of(["history_revisions", "request_answers"]);
    // In the smallest budget, a write waits for several commits. If these evicted its session each time, it would never end.
    const needsRoom = name === "request_answers" && cluster.serviceLimits.workBytesMax === workBytesMin;
    const settings = { [name]: draw.of(needsRoom ? [30] : [1, 3, 10, 30]) };
    return {
      ...plainRoute(draw, "PATCH /v1/settings", { body: settings }),
      expect: (store) => (store.execute({ kind: "set", settings }), success),
    };
  },
  "GET /v1/snapshot"(draw) {
    const { session } = draw;
    const { ledger } = session.cluster;
    const claim = backupClaim(draw);
    if (draw.chance(0.3)) return saveBackup(draw);
    const hasQuery = draw.chance(0.1);
    const call = plainRoute(draw, "GET /v1/snapshot", {
      query: hasQuery ? { consistency: "linearizable", encryption: "none" } : {},
    });
    return mapResponse(call, ({ bytes }: { readonly bytes: Uint8Array }) =>
      checkBackup(ledger, bytes, { ...claim, missing: null }),
    );
  },
  "POST /v1/compact"(draw) {
    const revision = draw.chance(draw.mix.isContended ? 1 : 0.4)
      ? draw.store.revision + draw.of([0, 1, 2])
      : draw.revision();
    return httpCompaction(draw, revision);
  },
  "POST /v1/leader/transfer": (draw) =>
    hasFault(draw, "transfers") ? plainRoute(draw, "POST /v1/leader/transfer", { body: {} }) : [],
  "POST /v1/spaces": (draw) =>
    hasFault(draw, "spaces") ? plainRoute(draw, "POST /v1/spaces", { body: { name: temporarySpace } }) : [],
  "PATCH /v1/spaces/{space}": (draw) =>
    plainRoute(draw, "PATCH /v1/spaces/{space}", { name: temporarySpace, body: { quota_bytes: 1 } }),
  "DELETE /v1/spaces/{space}": (draw) => plainRoute(draw, "DELETE /v1/spaces/{space}", { name: temporarySpace }),
  "POST /v1/members": (draw) => plainRoute(draw, "POST /v1/members", { body: { remove: draw.host.id, plan: true } }),
  "POST /v1/scrub": (draw) => ({ ...plainRoute(draw, "POST /v1/scrub", { body: {} }), isStale: true }),
  "GET /v1/digest": (draw) => ({ ...plainRoute(draw, "GET /v1/digest"), isStale: true }),
  "POST /v1/erase": (draw) => plainRoute(draw, "POST /v1/erase", { body: {} }),
  "POST /v1/level": (draw) => ({
    ...plainRoute(draw, "POST /v1/level", { body: { level: draw.level() } }),
    isStale: true,
  }),
  "POST /v1/auth/expiries": (draw) => ({
    ...plainRoute(draw, "POST /v1/auth/expiries", { body: { tokens: [] } }),
    isStale: true,
  }),
  "GET /v1/users": (draw) => ({
    ...plainRoute(draw, "GET /v1/users"),
    expect: ({ policy: { users } }) => ({
      users: [...users.keys()].sort().map((name) => ({ name, roles: users.get(name)?.roles })),
    }),
  }),
  "GET /v1/roles": (draw) => ({
    ...plainRoute(draw, "GET /v1/roles"),
    expect: ({ policy }) => ({ roles: ["root", ...[...policy.roles.keys()].sort()].map((name) => ({ name })) }),
  }),
  "GET /v1/users/{name}"(draw) {
    const name = draw.of(userNames);
    return { ...routeCall(draw, "GET /v1/users/{name}", { name }), ...expectUser(name, { error: "NOT_FOUND" }) };
  },
  "GET /v1/roles/{name}"(draw) {
    const name = draw.of(roleNames);
    return {
      ...routeCall(draw, "GET /v1/roles/{name}", { name }),
      needs: ({ roles }) => roles.includes(name),
      expect({ policy }) {
        const rights = policy.roles.get(name)?.map(({ space, access }) => ({ space, access }));
        return rights === undefined ? { error: "NOT_FOUND" } : { name, rights: inAnyOrder(rights) };
      },
    };
  },
} satisfies Partial<Record<RouteName, CallDraw>>;

const etcdAdminCalls: Readonly<Record<string, CallDraw>> = {
  "KV/Compact": (draw) => etcdCompaction(draw, draw.revision()),
  "Auth/AuthStatus": (draw) => ({
    ...etcdCall(draw, "Auth/AuthStatus", {}),
    needs: rootOnly,
    isOfCluster: true,
    isStale: true,
    expect: ({ policy }) => ({ enabled: policy.enabled, authRevision: policy.revision }),
  }),
  "Auth/UserList": (draw) => ({
    ...etcdCall(draw, "Auth/UserList", {}),
    needs: rootOnly,
    isOfCluster: true,
    expect: ({ policy }) => ({ users: [...policy.users.keys()].sort() }),
  }),
  "Auth/RoleList": (draw) => ({
    ...etcdCall(draw, "Auth/RoleList", {}),
    needs: rootOnly,
    isOfCluster: true,
    expect: ({ policy: { roles } }) => ({ roles: oneOf([...roles.keys()].sort(), [...roles.keys(), "root"].sort()) }),
  }),
  "Auth/UserGet"(draw) {
    const name = draw.of(userNames);
    return { ...etcdCall(draw, "Auth/UserGet", { name }), ...expectUser(name, etcdFailure("userNotFound")) };
  },
  "Auth/RoleGet"(draw) {
    const role = draw.of(roleNames);
    return {
      ...etcdCall(draw, "Auth/RoleGet", { role }),
      isOfCluster: true,
      needs: ({ roles }) => roles.includes(role),
      expect({ policy }) {
        const own = policy.roles.get(role)?.filter(({ space }) => space === draw.session.space);
        const perm = own?.map((one) => ({ permType: accesses.indexOf(one.access), ...etcdRangeOf(selectedBy(one)) }));
        return perm === undefined ? etcdFailure("roleNotFound") : { perm: inAnyOrder(perm) };
      },
    };
  },
  "Cluster/MemberList": (draw) => ({ ...plainMethod(draw, "Cluster/MemberList"), needs: null }),
  "Cluster/MemberUpdate": (draw) =>
    plainMethod(draw, "Cluster/MemberUpdate", { ID: draw.host.id, peerURLs: [`http://n${draw.host.id}:1`] }),
  "Cluster/MemberRemove": (draw) => ({
    ...plainMethod(draw, "Cluster/MemberRemove", { ID: absentMember }),
    expect: () => etcdFailure("memberNotFound"),
  }),
  "Cluster/MemberPromote": (draw) => ({
    ...plainMethod(draw, "Cluster/MemberPromote", { ID: absentMember }),
    expect: () => etcdFailure("memberNotFound"),
  }),
  "Maintenance/Status": (draw) => ({ ...plainMethod(draw, "Maintenance/Status"), needs: null }),
  "Maintenance/Alarm": (draw) => ({ ...plainMethod(draw, "Maintenance/Alarm", { action: 0 }), needs: null }),
  "Maintenance/MoveLeader"(draw) {
    const { id } = hasFault(draw, "transfers") ? draw.of(draw.session.cluster.hosts) : draw.host;
    return plainMethod(draw, "Maintenance/MoveLeader", { targetID: id });
  },
  // As in etcd, a node that cannot reach a quorum saves its own state.
  "Maintenance/Snapshot"(draw) {
    const { space, cluster } = draw.session;
    const call = etcdStreamCall(draw, "Maintenance/Snapshot", [{}]);
    const checkChunks = (chunks: readonly { readonly blob: Uint8Array }[]): void => {
      checkBackup(cluster.ledger, Buffer.concat(chunks.map(({ blob }) => blob)), {
        space: space === defaultSpace ? null : space,
        floors: new Map([...floorsBefore(cluster.ledger, draw.startedAt)].filter(([name]) => cluster.isCalm(name))),
        missing: null,
      });
    };
    return { ...mapResponse(call, checkChunks), needs: rootOnly, isStale: true };
  },
};

export function saveBackup(draw: Draws): Call {
  const { session } = draw;
  const claim = backupClaim(draw);
  const send = () =>
    fetchBackup(session).then(({ bytes, missing }) =>
      checkBackup(session.cluster.ledger, bytes, { ...claim, missing }),
    );
  return { name: "admin.saveBackup", needs: rootOnly, send };
}

function backupClaim({ session: { space, cluster }, startedAt }: Draws): Omit<BackupClaim, "missing"> {
  return { space: space === defaultSpace ? null : space, floors: floorsBefore(cluster.ledger, startedAt) };
}

/** Downloads a backup of all spaces, as `proa backup` does. */
export async function fetchBackup(session: Session): Promise<{ bytes: Uint8Array; missing: readonly string[] }> {
  const chunks: Uint8Array[] = [];
  const { missing } = await session.library.admin.saveBackup((chunk) => chunks.push(chunk.slice()));
  return { bytes: Buffer.concat(chunks), missing };
}

/** Other clients make these calls, or `policyCall` does. */
const madeElsewhere = /^(Watch|Lock|Election)\/|^Auth\/|^GET \/(rpc|readyz|v1\/(ca|join$|join\/tokens))/;

export function drawAdminCall(draw: Draws): Call | readonly Call[] {
  if (hasFault(draw, "rules") && draw.chance(0.15)) return policyCall(draw, drawPolicyChange(draw));
  if (draw.session.speaksEtcd && draw.chance(0.5)) {
    const isDrawn = (name: string): boolean =>
      name in etcdAdminCalls || !(name in etcdKeyCalls || madeElsewhere.test(name));
    const method = draw.of([...draw.session.cluster.etcdMethods.keys()].filter(isDrawn));
    return etcdAdminCalls[method]?.(draw) ?? plainMethod(draw, method);
  }
  const route = draw.of(drawnRoutes);
  return (adminRouteCalls as Partial<Record<RouteName, CallDraw>>)[route]?.(draw) ?? plainRoute(draw, route);
}

const drawnRoutes = (Object.keys(apiRoutes) as RouteName[]).filter(
  (route) =>
    route in adminRouteCalls ||
    (route.startsWith("GET") &&
      !(route in keyRoutes || madeElsewhere.test(route) || unsimulatedReason(route) !== undefined)),
);

/** Without `input`, the parameters that list their values get a random value. */
export function plainRoute(draw: Draws, route: RouteName, input?: RouteArguments): Call {
  const { needs, response, query: parameters = {} }: RouteDefinition = apiRoutes[route];
  const query = Object.fromEntries(
    Object.entries(parameters).map(([name, { schema }]) => [
      name,
      draw.of([undefined, ...((schema["enum"] ?? []) as string[])]),
    ]),
  );
  const call = routeCall(draw, route, input ?? { name: draw.session.space, query });
  const schema = typeof response === "string" ? schemas.get(response) : undefined;
  const checkSchema = (body: unknown): unknown => {
    const error = schema?.safeParse(body).error;
    check(error === undefined, "U10", () => `the response to ${route} does not match its schema: ${error?.message}`);
    return body;
  };
  return {
    ...mapResponse(call, checkSchema),
    isStale: needs !== "root",
    needs: needs === "nothing" ? null : needs === "root" ? rootOnly : anyUser,
  };
}

/** A probe needs no credentials, and any other method the role root. */
function plainMethod(draw: Draws, method: string, fields: Record<string, unknown> = {}): Call {
  const { request, purpose } = draw.session.cluster.etcdMethod(method);
  return {
    ...etcdCall(draw, method, drawMessage(draw, request, fields)),
    isStale: true,
    needs: purpose === "probe" ? null : rootOnly,
  };
}

export function hasFault({ session }: Draws, name: "rules" | "spaces" | "transfers"): boolean {
  const { plan, haveFaultsEnded, ledger } = session.cluster;
  return plan.faults.has(name) && !haveFaultsEnded && (name !== "rules" || ledger.policy.isRoot("root"));
}

export function httpCompaction(draw: Draws, revision: number): Call {
  const errors = { compacted: { error: "COMPACTED" }, future: { error: "FUTURE_REVISION" } };
  return compaction(draw, plainRoute(draw, "POST /v1/compact", { body: { revision } }), revision, errors);
}

export function etcdCompaction(draw: Draws, revision: number): Call {
  const errors = { compacted: etcdFailure("compacted"), future: etcdFailure("futureRevision") };
  return compaction(draw, { ...etcdCall(draw, "KV/Compact", { revision }), needs: rootOnly }, revision, errors);
}

/** Of two concurrent requests for one revision, both may succeed. A request that follows a success must fail. */
function compaction(
  { session }: Draws,
  call: Call,
  revision: number,
  { compacted, future }: { readonly compacted: object; readonly future: object },
): Call {
  const { cluster, space, reference } = session;
  const { compactions } = cluster.ledger;
  reference.requestedCompactions.push({ from: revision, to: revision });
  const isRepeated = revision <= (compactions.get(space) ?? 0);
  const outcomes = isRepeated ? [compacted] : [success, compacted];
  const onSuccess = (response: unknown): unknown => {
    compactions.set(space, Math.max(revision, compactions.get(space) ?? 0));
    return response;
  };
  return {
    ...mapResponse(call, onSuccess),
    expect: (store) =>
      revision > store.revision ? future : oneOf(...(revision <= store.compactedRevision ? outcomes : [])),
  };
}

function expectUser(name: string, missing: object): Pick<Call, "needs" | "expect" | "isOfCluster"> {
  return {
    isOfCluster: true,
    needs: (user) => user.name === name,
    expect: ({ policy: { users } }) => (users.has(name) ? { roles: users.get(name)?.roles } : missing),
  };
}

function inAnyOrder(expected: readonly unknown[]): (actual?: readonly unknown[]) => boolean {
  return (actual) =>
    actual?.length === expected.length && expected.every((one) => actual.some((other) => matches(one, other)));
}
