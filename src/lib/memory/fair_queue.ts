/** A queue in which owners take turns, and the connections of each owner too. One connection keeps its order. */

export interface Queued {
  readonly owner: string;
  readonly connection: object;
}

/**
 * - `take`: remove the item. Its owner and its connection move to the end.
 * - `skipConnection`, `skipOwner`: leave it, and continue with the next connection or owner.
 * - `stop`: leave it and all others.
 */
export type Verdict = "take" | "skipConnection" | "skipOwner" | "stop";

export class FairQueue<Item extends Queued> {
  size = 0;
  private readonly owners = new Map<string, Map<object, Set<Item>>>();

  add(item: Item): void {
    const connections = this.owners.get(item.owner) ?? new Map<object, Set<Item>>();
    this.owners.set(item.owner, connections);
    connections.set(item.connection, (connections.get(item.connection) ?? new Set<Item>()).add(item));
    this.size++;
  }

  delete(item: Item): void {
    const connections = this.owners.get(item.owner);
    const items = connections?.get(item.connection);
    if (connections === undefined || items?.delete(item) !== true) return;
    this.size--;
    if (items.size === 0) connections.delete(item.connection);
    if (connections.size === 0) this.owners.delete(item.owner);
  }

  /** Offers the items in turn, until none is taken any more. Returns false after `stop`. `decide` must not change the queue. */
  offer(decide: (item: Item) => Verdict): boolean {
    for (const [owner, connections] of this.owners) {
      for (const [connection, items] of connections) {
        const [item] = items;
        const verdict = item === undefined ? "skipConnection" : decide(item);
        if (verdict === "stop") return false;
        if (verdict === "skipConnection") continue;
        if (verdict === "take" && item !== undefined) {
          this.delete(item);
          if (connections.delete(connection)) connections.set(connection, items);
          if (this.owners.delete(owner)) this.owners.set(owner, connections); // the outer loop reaches it again
        }
        break;
      }
    }
    return true;
  }
}
