/** Bugs in the client library and in watches, which the whole-node simulator finds. */
import type { Edit, Mutant } from "./mutant.ts";

export const clientMutants: readonly Mutant[] = [
  mutant("watch: the index keeps an old bound after a removal", {
    file: "src/service/watch/range_index.ts",
    find: "return updateMaxEnd(right);",
    replace: "return right;",
  }),
  mutant("client: a try overlooks an entry of the next revision", {
    file: "src/client/leases/lock_queue.ts",
    find: '{ every: { prefix }, createRevision: revision + 1, is: "<" }',
    replace: '{ every: { prefix }, createRevision: revision + 2, is: "<" }',
  }),
  mutant("client: a mirror yields during a reload", {
    file: "src/client/watch/mirror.ts",
    find: "unseen.revision = apply(step, items);",
    replace: "unseen.revision = apply(step, items) ?? unseen.revision;",
  }),
  mutant("edge: a watch misses the put that follows it", {
    file: "src/client/client.ts",
    find: "changes(starts.open({ ...options, signal }, pin).revision)",
    replace: "changes({ then: (done, fail) => this.revision(pin.add({ signal })).then(done, fail) })",
  }),
  mutant("edge: a closed client reports a lost quorum", {
    file: "src/client/leases/wait_limit.ts",
    find: "this.sessions.closing.aborted && error instanceof ProaError",
    replace: "false",
  }),
  mutant("edge: a shared lock skips the longer period", {
    file: "src/client/once_per.ts",
    find: "(claims.get(periodMs) ?? -Infinity)",
    replace: "Math.max(...claims.values())",
  }),
  mutant("edge: the listing of a lease reveals key names", {
    file: "src/service/access/lease_reads.ts",
    find: "if (hasHiddenKey(leases, id, rights)) return deny(id);",
    replace: "void id;",
  }),
  mutant("edge: a repeated compaction at revision 1 succeeds", {
    file: "src/protocols/etcd/kv_service.ts",
    find: "node.view(groupZero).level < featureLevels.records",
    replace: "true",
  }),
  mutant("edge: a mirror follows an empty cluster", {
    file: "src/client/watch/mirror.ts",
    find: "pin.id = null;",
    replace: "pin.id = pin.lineage = null;",
  }),
  mutant("client: a reload of a mirror keeps deleted keys", {
    file: "src/client/watch/mirror.ts",
    find: "items.clear();",
    replace: "",
  }),
  mutant("client: a reload of a view keeps deleted keys", {
    file: "src/client/views/view.ts",
    find: "values = empty();\n        errors.clear();",
    replace: "errors.clear();",
  }),
  mutant("client: an initial state includes later writes", {
    file: "src/client/watch/initial_state.ts",
    find: "revision === current.revision",
    replace: "true",
  }),
  mutant("client: a wait counts an update as a new key", {
    file: "src/client/watch/wait_for.ts",
    find: "now.version === 1",
    replace: "true",
  }),
  mutant("client: watches share the bytes of a value", {
    file: "src/client/watch/watch.ts",
    find: "state.value.slice()",
    replace: "state.value",
  }),
  mutant("client: a stopped watch ends the poll of another", {
    file: "src/client/watch/shared_polls.ts",
    find: "if (isEqual) found.members++;",
    replace: "",
  }),
  mutant("client: an observer skips the time without a leader", {
    file: "src/client/leases/election.ts",
    find: "leader?.token !== token",
    replace: "leader?.token !== token && (leader !== null || token === 0)",
  }),
  mutant("client: a waiter misses a release right after its read", {
    file: "src/client/leases/lock_queue.ts",
    find: '{ from: revision + 1, only: "delete", signal }',
    replace: '{ from: revision + 2, only: "delete", signal }',
  }),
  mutant("client: a close reports a sent write as not applied", {
    file: "src/client/rpc/pipeline.ts",
    find: 'call.phase === "sent" && kind === "write"',
    replace: "false",
  }),
  mutant("client: a close does not wait for its releases", {
    file: "src/client/leases/session.ts",
    find: "sessions.map((session) => session.release())",
    replace: "sessions.slice(1).map((session) => session.release())",
  }),
  mutant("client: an update detaches its key from the lease", {
    file: "src/client/keys/update.ts",
    find: "found.lease || undefined",
    replace: "undefined",
  }),
  mutant("client: a claim drops the claims of other periods", {
    file: "src/client/period_record.ts",
    find: "timeMs + periodMs + skewMsMax >= period.nowMs",
    replace: "timeMs >= period.nowMs",
  }),
  mutant("watch: a subscriber gets changes from before its start", {
    file: "src/service/watch/change_feed.ts",
    find: "modRevision < subscription.from",
    replace: "false",
  }),
  mutant("watch: the end of one watch of a key ends the others", {
    file: "src/service/watch/range_index.ts",
    find: "items?.delete(item) === true && items.size === 0",
    replace: "items?.delete(item) === true",
  }),
];

function mutant(name: string, edit: Edit): Mutant {
  return { name, edits: [edit], isWhole: true };
}
