/**
 * The memory budget for work in flight and for open items, which all protocols of a node share.
 *
 * A call opens a {@link Reservation}, and takes bytes before it allocates them. Input, output, open snapshots and backups
 * count too, but do not wait here. With a budget of B, a reservation may grow by the first rule that applies:
 *
 *     exempt     it stays below B/1024, at most 64 KiB; it is then not even counted
 *     small      it stays below B/16, and small work together below B/8; so small work never waits for large work
 *                (it pauses while work that waits for more holds B/4 for its owner, or B/2 in total)
 *     shared     the total stays below B, its owner below 3/4 B, and its connection below B/2
 *                (and the measured memory of the process has room for it)
 *     alone      no other large work is running besides forwarded requests, and at most B/2 waits for clients
 *                (while waiting work holds B/2, no small work either, and work that has begun comes first)
 *
 * The last rule serves a call that is larger than its share. It also prevents a deadlock between calls that wait while
 * they hold memory. At most one call and one forwarded request exceed the budget at a time.
 *
 * Waiting calls take turns by owner, and within an owner by connection. The owner is the user, or else the IP address.
 *
 * What a client keeps open has a {@link Holding} instead, by the rules in `holdings.ts`. `costs.ts` has the sizes of both.
 */
export { costOf, dataBytesOf, openCostOf } from "./costs.ts";
export { type Holding, Holdings, type Purpose } from "./holdings.ts";
export { MemoryBudget } from "./memory_budget.ts";
export type { Reservation, Work } from "./reservation.ts";
