/** A call for each method of `client.admin`. Most take their arguments and their oracle from the call of their route. */
import type { RouteName } from "../../../api/routes.ts";
import type { Admin, MemberReference } from "../../../client/admin.ts";
import { membersOf } from "../../../raft/mod.ts";
import { defaultSpace, type RulesChange } from "../../../wire/mod.ts";
import { matches, show } from "../../checks/matches.ts";
import { check } from "../../run/violation.ts";
import { serverOf } from "../../world/incarnation.ts";
import { type Call, mapResponse } from "../checks/calls.ts";
import { adminRouteCalls, hasFault, plainRoute, saveBackup, temporarySpace } from "./admin_calls.ts";
import type { CallDraw, Draws } from "./draws.ts";
import { drawPolicyChange, policyCall } from "./policy_calls.ts";

/** Gets the arguments that were drawn for the route. */
type Send = (admin: Admin, input: { readonly name: string; readonly body: never }) => Promise<unknown>;

interface MemberSets {
  readonly voters: readonly number[];
  readonly learners: readonly number[];
}

const absent = "absent";
const unusedId = 77;

/** The session must be that of root, with a password. */
export const adminMethodCalls: Readonly<Record<keyof Admin, CallDraw>> = {
  status: (draw) =>
    returning(draw, "GET /api/status", (admin) => admin.status(), {
      cluster_id: draw.session.cluster.clusterId,
      commit_index: Number.isInteger,
    }),
  members: (draw) => returning(draw, "GET /v1/members", (admin) => admin.members(), fixedMembers(draw)),
  idOf: (draw) =>
    returning(draw, "GET /v1/members", (admin) => admin.idOf(referenceTo(draw, draw.host.id)), draw.host.id),
  idsOf(draw) {
    const ids = sorted(draw.session.cluster.ids);
    const references = ids.map((id) => referenceTo(draw, id)).reverse();
    return returning(draw, "GET /v1/members", (admin) => admin.idsOf(references), ids);
  },
  // The operator makes the real changes of members, because it also starts their machines.
  addLearner: (draw) =>
    planning(
      draw,
      (admin) => admin.addLearner(serverOf(unusedId), { dryRun: true }),
      ({ voters, learners }) => ({ voters, learners: [...learners, unusedId] }),
    ),
  promote(draw) {
    const { id } = draw.host;
    return planning(
      draw,
      (admin) => admin.promote(referenceTo(draw, id), { dryRun: true }),
      ({ voters, learners }) => ({ voters: sorted([...without(voters, id), id]), learners: without(learners, id) }),
    );
  },
  removeMember(draw) {
    const { id } = draw.host;
    return planning(
      draw,
      (admin) => admin.removeMember(referenceTo(draw, id), { dryRun: true }),
      ({ voters, learners }) => ({ voters: without(voters, id), learners: without(learners, id) }),
    );
  },
  setVoters(draw) {
    const voters = sorted(draw.session.cluster.ids.filter((id) => id === draw.host.id || draw.chance(0.7)));
    const references = voters.map((id) => referenceTo(draw, id));
    return planning(
      draw,
      (admin) => admin.setVoters(references, { dryRun: true }),
      () => ({ voters }),
    );
  },
  transferLeadership(draw) {
    const { id } = draw.host;
    const target = hasFault(draw, "transfers") ? referenceTo(draw, id) : absent;
    return returning(
      draw,
      "POST /v1/leader/transfer",
      (admin) => admin.transferLeadership(target),
      target === absent ? never : { to: id },
    );
  },
  raiseLevel(draw) {
    const level = draw.level();
    return returning(draw, "POST /v1/level", (admin) => admin.raiseLevel(level), {
      agreed: (agreed: number) => agreed >= level,
    });
  },
  scrub: (draw) =>
    returning(draw, "POST /v1/scrub", (admin) => admin.scrub({ timeoutMs: 1000 }), { nodes: Array.isArray }),
  erase(draw) {
    const options = { timeoutMs: 1000, revision: draw.chance(0.5) ? draw.revision() : undefined };
    return returning(draw, "POST /v1/erase", (admin) => admin.erase(options), { nodes: Array.isArray });
  },
  spaces: (draw) =>
    returning(draw, "GET /v1/spaces", (admin) => admin.spaces(), { spaces: { 0: { name: defaultSpace, id: 0 } } }),
  space(draw) {
    const { ledger } = draw.session.cluster;
    const name = draw.of(ledger.spaces);
    return returning(draw, "GET /v1/spaces/{space}", (admin) => admin.space(name), { name, id: ledger.of(name).group });
  },
  createSpace(draw) {
    const space = { name: hasFault(draw, "spaces") ? temporarySpace : defaultSpace };
    return returning(draw, "POST /v1/spaces", (admin) => admin.createSpace(space), { name: temporarySpace });
  },
  changeSpace(draw) {
    const name = draw.session.cluster.ledger.spaces[1] ?? absent;
    const change = { quota_bytes: 2 ** 30 };
    return returning(draw, "PATCH /v1/spaces/{space}", (admin) => admin.changeSpace(name, change), { name, ...change });
  },
  removeSpace: (draw) =>
    returning(draw, "DELETE /v1/spaces/{space}", (admin) => admin.removeSpace(temporarySpace), {
      removed: temporarySpace,
    }),
  auth: (draw) => ({
    ...through(draw, plainRoute(draw, "GET /v1/auth"), (admin) => admin.auth()),
    expect: ({ policy: { enabled } }) => ({ enabled }),
  }),
  setAuth(draw) {
    const enabled = draw.session.cluster.ledger.policy.isRoot("root");
    return changingPolicy([enabled ? "enable" : "disable"], (admin) => admin.setAuth(enabled))(draw);
  },
  signIn(draw) {
    const login = { user: "root", password: "root", ttl: "90s" };
    return returning(draw, "POST /v1/auth/token", (admin) => admin.signIn(login), {
      user: "root",
      roles: ["root"],
      expires_in_ms: 90_000,
    });
  },
  users: like("GET /v1/users", (admin) => admin.users()),
  user: like("GET /v1/users/{name}", (admin, { name }) => admin.user(name)),
  addUser: changingPolicy(["addUser"], (admin, { body }) => admin.addUser(body)),
  changeUser: changingPolicy(["setPassword", "giveRole", "takeRole"], (admin, { name, body }) =>
    admin.changeUser(name, body),
  ),
  removeUser: changingPolicy(["deleteUser"], (admin, { name }) => admin.removeUser(name)),
  roles: like("GET /v1/roles", (admin) => admin.roles()),
  role: like("GET /v1/roles/{name}", (admin, { name }) => admin.role(name)),
  addRole: changingPolicy(["addRole"], (admin, { body }) => admin.addRole(body)),
  changeRole: changingPolicy(["allow", "forbid"], (admin, { name, body }) => admin.changeRole(name, body)),
  removeRole: changingPolicy(["deleteRole"], (admin, { name }) => admin.removeRole(name)),
  settings: like("GET /v1/settings", (admin) => admin.settings()),
  changeSettings: like("PATCH /v1/settings", (admin, { body }) => admin.changeSettings(body)),
  compact: (draw) =>
    draw.chance(0.5)
      ? compactAll(draw)
      : like("POST /v1/compact", (admin, { body }) => admin.compact(body["revision"]))(draw),
  backupStatus: (draw) =>
    returning(draw, "GET /v1/backup", (admin) => admin.backupStatus(), {
      to: (to: string | null) => draw.session.cluster.ledger.backupTargets.has(to),
    }),
  saveBackup,
  // This cluster has no CA of its own. The runs with rotations make these calls on a cluster that has.
  joinTokens: (draw) => returning(draw, "GET /v1/join/tokens", (admin) => admin.joinTokens(), { tokens: [] }),
  createJoinToken: (draw) => returning(draw, "POST /v1/join/tokens", (admin) => admin.createJoinToken(), never),
  revokeJoinToken: (draw) =>
    returning(draw, "DELETE /v1/join/tokens/{name}", (admin) => admin.revokeJoinToken(absent), never),
  ca: (draw) => returning(draw, "GET /v1/ca", (admin) => admin.ca(), never),
  rotateCa: (draw) => returning(draw, "POST /v1/ca/rotation", (admin) => admin.rotateCa({ replace: absent }), never),
  certificates: (draw) =>
    returning(draw, "GET /v1/certificates", (admin) => admin.certificates(), { certificates: [] }),
  addCertificate: (draw) =>
    returning(draw, "POST /v1/certificates", (admin) => admin.addCertificate({ certificate: absent }), never),
  issueCertificate: (draw) =>
    returning(
      draw,
      "POST /v1/certificates/issued",
      (admin) => admin.issueCertificate({ user: absent, public_key: absent }),
      never,
    ),
  updateContext: (draw) =>
    returning(draw, "POST /v1/context", (admin) => admin.updateContext({ machine: absent }), {
      ca: null,
      certificate: null,
      renew_in_ms: null,
    }),
  revokeCertificate: (draw) =>
    returning(draw, "POST /v1/certificates/revocations", (admin) => admin.revokeCertificate({ serial: absent }), never),
};

/** Compacts up to the current revision, which the client reads during the call. */
export function compactAll(draw: Draws): Call {
  const { reference } = draw.session;
  const send: Send = (admin) => {
    const request = { from: draw.store.revision, to: Infinity };
    reference.requestedCompactions.push(request);
    return admin.compact().finally(() => (request.to = reference.store.revision));
  };
  return {
    ...through(draw, plainRoute(draw, "POST /v1/compact"), send),
    expect: ({ compactedRevision }) => ({
      compacted_revision: (revision: number) => draw.store.revision <= revision && revision <= compactedRevision,
    }),
  };
}

function through({ session }: Draws, call: Call, send: Send): Call {
  const input = call.input as Parameters<Send>[1];
  return { ...call, name: `admin ${call.name}`, host: undefined, send: () => send(session.library.admin, input) };
}

function like(route: keyof typeof adminRouteCalls, send: Send): CallDraw {
  return (draw) => [adminRouteCalls[route](draw)].flat().map((call) => through(draw, call, send));
}

function changingPolicy(kinds: readonly RulesChange["kind"][], send: Send): CallDraw {
  return (draw) => through(draw, policyCall(draw, drawPolicyChange(draw, draw.of(kinds))), send);
}

/** For what the reference store does not model. The call may be rejected, but a result must match `expected`. */
function returning(draw: Draws, route: RouteName, send: Send, expected: unknown): Call {
  return mapResponse(through(draw, plainRoute(draw, route, {}), send), (result: unknown) => {
    check(matches(expected, result), "U1", () => `admin ${route} returned ${show(result)}, not ${show(expected)}`);
    return result;
  });
}

/** The expectation of a call that must be rejected. */
function never(): boolean {
  return false;
}

/** A plan describes its change, and does not make it. */
function planning(draw: Draws, send: Send, change: (before: MemberSets) => Partial<MemberSets>): Call {
  const members = fixedMembers(draw);
  return returning(draw, "POST /v1/members", send, ({ before, after }: Record<"before" | "after", MemberSets>) => {
    const { membership } = draw.session.cluster.safety.configurations.current;
    const isUnchanged = matches(members, membership) && !membersOf(membership).includes(unusedId);
    return isUnchanged && matches(members, before) && matches(change(before), after);
  });
}

/** The members, unless the run changes them. */
function fixedMembers({ session: { cluster } }: Draws): Partial<MemberSets> {
  return cluster.plan.faults.has("members") ? {} : { voters: sorted(cluster.ids), learners: [] };
}

function referenceTo(draw: Draws, id: number): MemberReference {
  const { replicate, service } = serverOf(id);
  return draw.of([id, String(id), `N${id}`, replicate, `http://${service}/`]);
}

function without(ids: readonly number[], id: number): readonly number[] {
  return ids.filter((other) => other !== id);
}

function sorted(ids: readonly number[]): readonly number[] {
  return ids.toSorted((a, b) => a - b);
}
