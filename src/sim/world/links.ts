/** Links between nodes, and sets of links that are affected by a fault. */
import type { NodeId } from "../../raft/mod.ts";

/** One direction between two nodes. */
export interface Link {
  readonly from: NodeId;
  readonly to: NodeId;
}

/** A set of faulty links. Faults may overlap, and each is undone independently. */
export class LinkSet {
  private readonly counts = new Map<string, number>();

  has(link: Link): boolean {
    return this.counts.size > 0 && this.counts.has(nameOf(link));
  }

  /** Adds `links` until the returned function is called. */
  add(links: readonly Link[]): () => void {
    for (const link of links) this.change(link, 1);
    let undone = false;
    return () => {
      if (undone) return;
      undone = true;
      for (const link of links) this.change(link, -1);
    };
  }

  private change(link: Link, delta: 1 | -1): void {
    const name = nameOf(link);
    const count = (this.counts.get(name) ?? 0) + delta;
    if (count === 0) this.counts.delete(name);
    else this.counts.set(name, count);
  }
}

/** Every link between a node of `left` and one of `right`, in both directions. */
export function linksBetween(left: readonly NodeId[], right: readonly NodeId[]): readonly Link[] {
  return left.flatMap((a) =>
    right.flatMap((b) =>
      a === b
        ? []
        : [
            { from: a, to: b },
            { from: b, to: a },
          ],
    ),
  );
}

/** Every link between two of `ids` for which `isWanted` holds. */
export function linksWhere(ids: readonly NodeId[], isWanted: (link: Link) => boolean): readonly Link[] {
  return ids
    .flatMap((from) => ids.map((to) => ({ from, to })))
    .filter((link) => link.from !== link.to && isWanted(link));
}

function nameOf({ from, to }: Link): string {
  return `${from}>${to}`;
}
