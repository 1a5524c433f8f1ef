/** Bugs in the queues of locks: the order of creation, the polls for a turn, and the calls of etcd that wait. */
import { type Mutant, mutant, wholeMutant } from "./mutant.ts";

const order = "src/store/creation_order.ts";
const queries = "src/store/queue_queries.ts";
const turns = "src/service/watch/waiting_turns.ts";

export const queueMutants: readonly Mutant[] = [
  mutant("queue: one key too many has its turn", { file: queries, find: "}) < holders", replace: "}) <= holders" }),
  mutant("queue: a key that was created again keeps its turn", {
    file: queries,
    find: "rows.createRevision(row) !== token || ",
    replace: "",
  }),
  mutant("queue: a cached order keeps a deleted key", {
    file: order,
    find: "if (isDelete) creations.delete(creation);\n        else ",
    replace: "if (!isDelete) ",
  }),
  mutant("queue: a cached order misses compacted changes", {
    file: order,
    find: "const backlog = changeCount - (order?.changeCount ?? 0);",
    replace: "const backlog = Math.min(history.length, changeCount - (order?.changeCount ?? 0));",
  }),
  mutant("queue: a deleted key is missing at the revision of its creation", {
    file: order,
    find: "creation.created <= revision",
    replace: "creation.created < revision",
  }),
  mutant("queue: the newest keys of one revision are in descending order", {
    file: order,
    find: "b.created - a.created || this.past.compare(a, b)",
    replace: "this.past.compare(b, a)",
  }),
  wholeMutant("queue: a poll that ends does not wake the next", {
    file: turns,
    find: "else if (wasFirst) this.wakeFirst(queue);",
    replace: "",
  }),
  wholeMutant("queue: a waiter is not told of the loss of its key", {
    file: turns,
    find: "for (const { poll } of queue.byKey.get(keyText(key)) ?? []) this.wake(poll);",
    replace: "void key;",
  }),
  wholeMutant("queue: a cancelled call of etcd keeps its key", {
    file: "src/protocols/etcd/contenders.ts",
    find: "await leave(context, waiter, query);",
    replace: "void leave;",
  }),
  wholeMutant("queue: a range of etcd ignores its highest create revision", {
    file: "src/protocols/etcd/range_selection.ts",
    find: "createdMax || Number.MAX_SAFE_INTEGER",
    replace: "Number.MAX_SAFE_INTEGER",
  }),
  wholeMutant("queue: a transaction reads a long queue without its own put", {
    file: "src/protocols/etcd/txn_plan.ts",
    find: "isLast ? result.revision : revisionBefore(result)",
    replace: "revisionBefore(result)",
  }),
];
