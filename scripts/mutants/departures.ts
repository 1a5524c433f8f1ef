/** Bugs of contenders whose node is cut off, lags or compacts, and of the observer of a long queue. */
import { type Edit, type Mutant, wholeMutant } from "./mutant.ts";

const availability = "src/protocols/etcd/calls/availability.ts";
const contenders = "src/protocols/etcd/locks/contenders.ts";
const departure = "src/protocols/etcd/locks/departure.ts";

function stranded(name: string, ...edits: readonly Edit[]): Mutant {
  return { ...wholeMutant(`departure: ${name}`, ...edits), faults: ["strandings"] };
}

function tested(name: string, title: string, edit: Edit): Mutant {
  return {
    ...wholeMutant(`departure: ${name}`, edit),
    scenario: { file: "test/protocols/etcd/stranded_waiters_test.ts", title },
  };
}

export const departureMutants: readonly Mutant[] = [
  stranded("the transaction of Mutex reads its queue in a second step", {
    file: "src/protocols/etcd/kv/txn.ts",
    find: ".level >= featureLevels.queues",
    replace: ".level > featureLevels.queues",
  }),
  stranded("a compaction overtakes the second step of a transaction", {
    file: "src/protocols/etcd/kv/read_back.ts",
    find: "this.resumeCompaction = hold();",
    replace: "void hold;",
  }),
  stranded("a transaction selects the newest key in place of the oldest", {
    file: "src/store/first_creations.ts",
    find: 'order === "oldest" ? 1 : -1',
    replace: 'order === "oldest" ? -1 : 1',
  }),
  stranded("a waiter trusts the copy of its node", {
    file: availability,
    find: 'consistency: "linearizable"',
    replace: 'consistency: "stale"',
  }),
  stranded("an election fails the waiters", {
    file: availability,
    find: "service.router.outages.electionMsMax",
    replace: "10",
  }),
  stranded("an observer stays on a node that is cut off", {
    file: "src/protocols/etcd/locks/election_service.ts",
    find: "using _availability = liveness.requireAvailability(context);",
    replace: "",
  }),
  stranded("a node that returns leaves the key of a failed call", {
    file: departure,
    find: "if (await this.attempt(step)) return;",
    replace: "return void step;",
  }),
  stranded("a late deletion hits the key of the retry", {
    file: departure,
    find: "runIf(store, [writtenAt(modRevision)], remove)",
    replace: "runIf(store, [], remove)",
  }),
  stranded("a call with an unknown outcome keeps its key", {
    file: contenders,
    find: "departure.postpone(own.lease, find);",
    replace: "void [departure, find];",
  }),
  stranded("a repeated call keeps its key", {
    file: contenders,
    find: "const isMarked = before !== null;",
    replace: "const isMarked = before !== null && isOvertaken;",
  }),
  stranded("a call deletes the key that a Mutex has created", {
    file: contenders,
    find: "isCallMark(annotation) && mayMark",
    replace: "(isCallMark(annotation) || mayMark)",
  }),
  stranded("a call deletes the key that a Mutex has adopted", {
    file: "src/protocols/etcd/locks/adoption.ts",
    find: "if (!isCallMark(annotation)) return result;",
    replace: "if (!isCallMark(annotation) || state.version > 0) return result;",
  }),
  tested("the attempts never end", "after a number of attempts", {
    file: departure,
    find: "left > 0 && ",
    replace: "",
  }),
  tested("the attempts outlast the lease", "once its lease is revoked", {
    file: departure,
    find: ".lease !== null;",
    replace: ".lease !== undefined;",
  }),
  tested("the attempts take the version of an earlier call for their own", "never learns its outcome keeps the key", {
    file: contenders,
    find: "state.modRevision <= acknowledgedRevision",
    replace: "acknowledgedRevision < 0",
  }),
  tested("the attempts delete an oldest key without a mark", "keeps the oldest key", {
    file: departure,
    find: "isExclusive: key.isMarked",
    replace: "isExclusive: key.isExclusive",
  }),
  stranded("a lock is granted on the version of another call", {
    file: contenders,
    find: 'if (state.modRevision === modRevision) return "held";',
    replace: 'if (state.modRevision >= modRevision) return "held";',
  }),
  stranded("a waiter of the library stays on a node that lags", {
    file: "src/client/leases/lock_queue.ts",
    find: 'polled !== "waiting" && polled !== "refused"',
    replace: 'polled !== "refused"',
  }),
  stranded("a waiter that watches its predecessor stays on a node that lags", {
    file: "src/client/leases/lock_queue.ts",
    find: "void this.avoidLaggingNode(watching.signal);",
    replace: "",
  }),
  stranded("the library gives up the release of an aborted wait", {
    file: "src/client/leases/session.ts",
    find: "if (isPassing(error)) this.abandonLater(retryDelayMs(error));",
    replace: "",
  }),
  stranded("a refused poll reads a stale turn", {
    file: "src/client/leases/turn_poll.ts",
    find: 'consistency: "linearizable"',
    replace: 'consistency: "stale"',
  }),
  wholeMutant("departure: an observer lets a late candidate jump the queue", {
    file: "src/client/leases/election.ts",
    find: "(isWholeQueue && oldest.size < pageSize(windowSize))",
    replace: "oldest.size < pageSize(windowSize)",
  }),
];
