/** The changes of users, spaces and members that `client.admin` makes in a healthy cluster, and their effects (U1). */
import type { MemberChangeOptions } from "../../../client/admin.ts";
import { matches, show } from "../../checks/matches.ts";
import { check } from "../../run/violation.ts";
import { serverOf } from "../../world/incarnation.ts";
import { temporarySpace } from "../calls/admin_calls.ts";
import { adminMethodCalls } from "../calls/admin_methods.ts";
import { Draws } from "../calls/draws.ts";
import { missingPolicy, policyCall } from "../calls/policy_calls.ts";
import { makeCall } from "../clients/caller.ts";
import type { Session } from "../clients/session.ts";

interface MemberSets {
  readonly voters: readonly number[];
  readonly learners: readonly number[];
}

/** With users, each write has an author. */
export async function enableUsers(session: Session): Promise<void> {
  for (const change of missingPolicy(new Draws(session)))
    await makeCall(session, change.kind === "enable" ? adminMethodCalls.setAuth : (draw) => policyCall(draw, change));
}

export async function changeSpaces({ library: { admin }, reference }: Session): Promise<void> {
  const name = temporarySpace;
  const { id } = await admin.createSpace({ name });
  check(reference.spaces.idOf(name) === id, "U1", () => `the log has no space ${name} with the id ${id}`);
  const change = { quota_bytes: 2 ** 30 };
  await admin.changeSpace(name, change);
  const space = await admin.space(name);
  check(matches(change, space), "U1", () => `the space is ${show(space)} after the change ${show(change)}`);
  await admin.removeSpace(name);
  await admin.createSpace({ name });
  const { unconfirmed } = await admin.removeSpace(name, { force: true });
  check(unconfirmed === undefined, "U1", () => `a removal without faults is unconfirmed by ${show(unconfirmed)}`);
  check(reference.spaces.idOf(name) === undefined, "U1", () => `the space ${name} exists after its removal`);
}

/** Grows the cluster from one voter to three, moves its leadership, and removes a voter. */
export async function changeMembers(session: Session): Promise<void> {
  const { cluster } = session;
  const { admin } = session.library;
  const join = (id: number): void => {
    cluster.stateOf(cluster.host(id)).joined = cluster.hosts.map((host) => serverOf(host.id));
    cluster.join(cluster.host(id));
  };
  await change(session, { voters: [1], learners: [2] }, (options) => admin.addLearner(serverOf(2), options));
  join(2);
  await change(session, { voters: [1, 2], learners: [] }, (options) => admin.promote(2, options));
  await change(session, { voters: [1, 2], learners: [3] }, (options) => admin.addLearner(serverOf(3), options));
  join(3);
  await change(session, { voters: [1, 2, 3], learners: [] }, (options) => admin.setVoters([1, 2, 3], options));
  await admin.transferLeadership(2);
  check(cluster.leader?.id === 2, "U1", () => `n${cluster.leader?.id} leads after a transfer to n2`);
  await change(session, { voters: [1, 2], learners: [] }, (options) => admin.removeMember(3, options));
}

/** Makes a change after a dry run under each name of that option. */
async function change(
  { cluster }: Session,
  after: MemberSets,
  send: (options: MemberChangeOptions) => Promise<unknown>,
): Promise<void> {
  const members = (): MemberSets => {
    const { voters, learners } = cluster.safety.configurations.current.membership;
    return { voters, learners };
  };
  const before = members();
  for (const options of [{ dryRun: true }, {}]) {
    const result = await send({ ...options, timeoutMs: 30_000 });
    const isRight = matches({ before, after }, result) && matches("dryRun" in options ? before : after, members());
    check(isRight, "U1", () => `a change with ${show(options)} returned ${show(result)}, and left ${show(members())}`);
  }
}
