/**
 * A further cluster without faults, in which every write of the library succeeds with each of its options. Among the
 * faults, a write may be rejected or not be drawn at all. Here, the step of a write is repeated until it has succeeded.
 */
import { asProaError } from "../../../lib/errors.ts";
import { defaultSegmentLimits } from "../../../storage/mod.ts";
import { defaultLimits } from "../../../store/groups/mod.ts";
import type { Plan } from "../../run/plan.ts";
import { check } from "../../run/violation.ts";
import { adminMethodCalls } from "../calls/admin_methods.ts";
import { type CallDraw, Draws } from "../calls/draws.ts";
import { checkEffects } from "../checks/effects.ts";
import { makeCall, protocols } from "../clients/caller.ts";
import { Counter } from "../clients/counter.ts";
import { holdLock, keepLease, keepRegistered } from "../clients/lock_holders.ts";
import { PeriodicJobs } from "../clients/periodic_job.ts";
import { Session } from "../clients/session.ts";
import { asRoot } from "../clients/workload.ts";
import { configurationCalls } from "../configurations/calls.ts";
import { type LibraryWrite, namesOf } from "../library_writes.ts";
import { awaitOneLeader } from "../strandings.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";
import { changeMembers, changeSpaces, enableUsers } from "./administration.ts";
import { closeAndRelease, describeHolders } from "./holders.ts";
import { applyAndUndo, undoNothing, writeLargeRequests } from "./undos.ts";

type Step = (session: Session) => Promise<unknown>;

/** The cluster of the fault `rotations` makes these. */
type WriteWithCa =
  `Admin.${"createJoinToken" | "revokeJoinToken" | "rotateCa" | "updateContext" | `${"add" | "issue" | "revoke"}Certificate`}`;

/** The rarest option succeeds in about one of 50 rounds, so only a step that cannot succeed reaches this limit. */
const roundsMax = 2000;

/** One node is cheapest. Two more join at the end. The small limits of most seeds would make large requests expensive. */
export function everyWritePlanOf(plan: Plan): Plan {
  const values = { ...plan.values, limits: defaultSegmentLimits };
  return { ...plan, nodes: 1, joiners: 2, faults: new Map(), limits: defaultLimits, values };
}

/** The observer of the library adds the names of the successful writes to `reached`. */
export async function makeEveryWrite(cluster: WholeCluster, reached: Set<string>): Promise<void> {
  cluster.start();
  await awaitOneLeader(cluster);
  const session = new Session(cluster, "writer", asRoot);
  reached.clear();
  await enableUsers(session);
  await undoNothing(session);
  await writeLargeRequests(session);
  await describeHolders(session);
  await session.library.lease.grant({ ttlMs: 3_600_000 }).then(new Draws(session).onGranted);
  for (const [write, step] of Object.entries(stepsOf(new Counter()))) {
    const missing = (): readonly string[] => namesOf(write as LibraryWrite).filter((name) => !reached.has(name));
    for (let round = 0; missing().length > 0; round++) {
      check(round < roundsMax, "coverage", () => `${missing().join(", ")} did not succeed without a fault`);
      await step(session).catch(asProaError);
    }
  }
  checkEffects(cluster.calls, session.reference);
}

/** In the order in which they run. A compaction would prevent an undo, and a change of members would delay the calls. */
function stepsOf(counter: Counter): Readonly<Record<Exclude<LibraryWrite, WriteWithCa>, Step>> {
  return {
    "Client.put": library("put", "delete"),
    "Client.delete": library("put", "delete"),
    "Client.deleteRange": library("put", "deleteRange"),
    "Client.txn": library("txn"),
    "Client.update": library("view.put", "update"),
    "Client.incr": (session) => counter.add(session),
    "Client.apply": applyAndUndo,
    "Client.apply().undo": applyAndUndo,
    "Client.rollback": async (session) => {
      for (const call of [configurationCalls.apply, configurationCalls.rollback]) await makeCall(session, call);
    },
    "View.put": library("view.put", "view.delete"),
    "View.delete": library("view.put", "view.delete"),
    "View.update": library("view.put", "update"),
    "View.incr": (session) => counter.add(session),
    "View.apply": applyAndUndo,
    "View.apply().undo": applyAndUndo,

    "ClientLeases.grant": library("lease.grant", "lease.revoke"),
    "ClientLeases.renew": library("lease.grant", "lease.renew"),
    "ClientLeases.revoke": revokeWithKey,
    "ClientLeases.keepAlive": keep(keepLease),
    "KeptLease.revoke": keep(keepLease),
    "KeptLease.asyncDispose": keep(keepLease),
    "Client.lock": lock({ holders: 2, tryShare: 0 }),
    "Client.tryLock": lock({ holders: 2, tryShare: 1 }),
    "Client.oncePer": runJob,
    "Election.campaign": lock({ holders: 1, tryShare: 0 }),
    "Lock.release": lock({ holders: 1, tryShare: 0 }),
    "Lock.asyncDispose": lock({ holders: 1, tryShare: 0 }),
    "Client.register": keep(keepRegistered),
    "Registration.release": keep(keepRegistered),
    "Registration.asyncDispose": keep(keepRegistered),
    "Client.close": (session) => closeAndRelease(session, (client) => client.close({ release: true })),
    "Client.asyncDispose": (session) => closeAndRelease(session, (client) => client[Symbol.asyncDispose]()),

    "Admin.setAuth": admin("setAuth"),
    "Admin.changeUser": admin("changeUser"),
    "Admin.removeUser": admin("removeUser"),
    "Admin.addUser": admin("addUser"),
    "Admin.changeRole": admin("changeRole"),
    "Admin.removeRole": admin("removeRole"),
    "Admin.addRole": admin("addRole"),
    "Admin.raiseLevel": admin("raiseLevel"),
    "Admin.compact": admin("compact"),
    "Admin.erase": admin("erase"),
    "Admin.scrub": admin("scrub"),
    "Admin.changeSettings": admin("changeSettings"),
    "Admin.createSpace": changeSpaces,
    "Admin.changeSpace": changeSpaces,
    "Admin.removeSpace": changeSpaces,
    "Admin.addLearner": changeMembers,
    "Admin.promote": changeMembers,
    "Admin.setVoters": changeMembers,
    "Admin.transferLeadership": changeMembers,
    "Admin.removeMember": changeMembers,
  };
}

/** Makes generated calls, one after the other. */
function library(...names: readonly string[]): Step {
  const calls: Readonly<Record<string, CallDraw>> = protocols.library.calls;
  return async (session) => {
    for (const name of names) await makeCall(session, (draw) => calls[name]?.(draw.withManyOptions()) ?? []);
  };
}

async function revokeWithKey(session: Session): Promise<void> {
  const { id: lease } = await session.library.lease.grant({ ttlMs: 60_000 });
  await session.library.put("/revoked", "", { lease });
  new Draws(session).onGranted({ id: lease });
  await library("lease.revoke")(session);
}

function admin(name: keyof typeof adminMethodCalls): Step {
  return (session) => makeCall(session, adminMethodCalls[name]);
}

function keep(keeper: (draw: Draws, holdMs: number) => Promise<void>): Step {
  return (session) => keeper(new Draws(session), 1);
}

function lock(contest: { readonly holders: number; readonly tryShare: number }): Step {
  return (session) => holdLock(new Draws(session), { ...contest, name: "held", holdMs: 1 });
}

/** Each job has a name of its own, because an earlier job has claimed the period. */
function runJob(session: Session): Promise<void> {
  const jobs = new PeriodicJobs(`job${session.cluster.mix.count++}`, 5000);
  return jobs.call(new Draws(session), { periodMs: 60_000, jobMs: 1, wait: false });
}
