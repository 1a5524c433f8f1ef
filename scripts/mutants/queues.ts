/** Bugs in the queues of locks: the order of creation, the polls for a turn, and the calls of etcd that wait. */
import { type Edit, type Mutant, mutant, wholeMutant } from "./mutant.ts";

const order = "src/store/creation_order.ts";
const search = "src/store/creation_search.ts";
const cache = "src/store/order_cache.ts";
const queries = "src/store/queue_queries.ts";
const turns = "src/service/watch/waiting_turns.ts";

export const queueMutants: readonly Mutant[] = [
  mutant("queue: one key too many has its turn", {
    file: queries,
    find: "matches < holders",
    replace: "matches <= holders",
  }),
  mutant("queue: a key that was created again keeps its turn", {
    file: queries,
    find: "rows.createRevision(row) !== token || ",
    replace: "",
  }),
  mutant("queue: a cached order keeps a deleted key", {
    file: order,
    find: "if (change.isDelete) this.creations.delete(change.creation);\n      else ",
    replace: "if (!change.isDelete) ",
  }),
  orderMutant("queue: a cached order misses compacted changes", {
    file: order,
    find: "order.isCompacted || ",
    replace: "",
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
  mutant("queue: a scan returns the newest keys of one revision in descending order", {
    file: "src/store/first_creations.ts",
    find: "?.created ?? 0)) < 0",
    replace: "?.created ?? 0)) <= 0",
  }),
  orderMutant("queue order: its bounds do not count as memory", {
    file: order,
    find: "orderBytes.fixed + boundsBytes +",
    replace: "orderBytes.fixed +",
  }),
  orderMutant("queue order: the cache counts nothing", {
    file: cache,
    find: "this.uses.set(order, { bytes, at });\n    this.bytes += bytes;",
    replace: "this.uses.set(order, { bytes: 0, at });",
  }),
  orderMutant("queue order: the cache exceeds its limit", {
    file: cache,
    find: "if (this.bytes > othersBytesMax) {",
    replace: "if (false) {",
  }),
  orderMutant("queue order: is built in one step", {
    file: order,
    find: "if (!budget.spendAndCheck(1 + versions.takeSkipped())) return true;",
    replace: "if (budget.spendAndCheck(1 + versions.takeSkipped()) || true) return true;",
  }),
  orderMutant("queue order: is updated in one step", {
    file: order,
    find: "if (budget.isSpent) return false;",
    replace: "",
  }),
  orderMutant("queue order: a range without one is scanned in one step", {
    file: search,
    find: "if (!budget.spendAndCheck(1 + versions.takeSkipped())) return true;",
    replace: "if (budget.spendAndCheck(1 + versions.takeSkipped()) || true) return true;",
  }),
  wholeMutant("queue order: stays although no query uses it", {
    file: cache,
    find: " || now - usedAt >= unusedOrderMs.dropped",
    replace: "",
  }),
  {
    ...mutant("queue order: displaces an order that is in use", {
      file: cache,
      find: " && at - usedAt >= unusedOrderMs.yields",
      replace: "",
    }),
    scenario: { file: "test/store/creation_order_test.ts", title: "do not displace each other" },
  },
  {
    ...mutant("queue order: keeps its memory under pressure", {
      file: "src/server/health/memory_capacity.ts",
      find: "Math.min(Math.max(room, keptBytes), orderLimits.share",
      replace: "Math.min(orderLimits.share",
    }),
    scenario: { file: "test/server/health/capacity_test.ts", title: "orders by creation" },
  },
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
    file: "src/protocols/etcd/locks/contenders.ts",
    find: "await unlessUnavailable(departure.begin(waiter, { isCancelled }));",
    replace: "void isCancelled;",
  }),
  wholeMutant("queue: a range of etcd ignores its highest create revision", {
    file: "src/protocols/etcd/kv/range_selection.ts",
    find: "createdMax || Number.MAX_SAFE_INTEGER",
    replace: "Number.MAX_SAFE_INTEGER",
  }),
  wholeMutant("queue: a transaction reads a long queue without its own put", {
    file: "src/protocols/etcd/kv/txn_plan.ts",
    find: "isLast ? result.revision : revisionBefore(result)",
    replace: "revisionBefore(result)",
  }),
];

/** Few other runs have a range that is long enough for an order. */
function orderMutant(name: string, edit: Edit): Mutant {
  return { ...mutant(name, edit), faults: ["queue-orders"] };
}
