/** Opens one kind of idle item on every node until it is refused, and keeps the items open for a while. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster } from "./cluster.ts";
import { IdleClient, idleKinds, openMany } from "../../test/helpers/idle_clients.ts";
import { within } from "./link.ts";

const heldMs = 15_000;
const openingMsMax = 120_000;
/** A node replaces idle connections instead of refusing a slow client, so the client's descriptors set an end. */
const connectionsMax = 5000;

let turn: Promise<unknown> = Promise.resolve();

/** The tasks take turns, because the first would leave no room for the others. */
export const idleTasks = Object.entries(idleKinds).map(([kind, prepare]) => {
  const fill = async (client: IdleClient): Promise<number> => {
    const countMax = /connections|http|gateway/.test(kind) ? connectionsMax : Infinity;
    const { count, refusal } = await openMany(await prepare(client), countMax);
    // A connection is refused by closing it, and some clients do not report the reason.
    if (refusal !== null && !kind.endsWith("connections") && !refusal.message.includes("limit")) throw refusal;
    return count;
  };
  const hold = async (cluster: Cluster): Promise<void> => {
    using clients = new DisposableStack();
    const counts: number[] = [];
    for (const member of cluster.members)
      counts.push(await within(openingMsMax, fill(clients.use(new IdleClient(member, cluster.identityOf("root"))))));
    console.log(`idle ${kind}: the nodes admitted ${counts.join(", ")}`);
    await sleep(heldMs);
  };
  const run = (cluster: Cluster): Promise<void> => {
    const held = turn.then(() => hold(cluster));
    turn = held.catch(() => undefined);
    return held;
  };
  return { name: `idle-${kind}`, run };
});
