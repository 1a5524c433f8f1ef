/** Injected network faults, with one record per direction of a link. */
import type { NodeId } from "../raft/mod.ts";

/** One direction of the link between two nodes. */
export interface Direction {
  readonly from: NodeId;
  readonly to: NodeId;
}

/** The faults of one direction. */
export interface Impairment {
  /** Whether all messages are dropped. */
  readonly cut: boolean;
  /** The added latency in milliseconds. */
  readonly delayMs: number;
  /** The maximum deviation from the delay in milliseconds. It never exceeds the delay. */
  readonly jitterMs: number;
  /** The loss rate, from 0 to 1. */
  readonly drop: number;
}

export interface LinkFault extends Direction, Impairment {}

const noImpairment: Impairment = { cut: false, delayMs: 0, jitterMs: 0, drop: 0 };

/** Both directions of each link between two groups of nodes, or with `oneWay` only those from `left` to `right`. */
export function directionsBetween(
  left: readonly NodeId[],
  right: readonly NodeId[],
  oneWay: boolean,
): readonly Direction[] {
  const forward = left.flatMap((from) => right.map((to) => ({ from, to })));
  return oneWay ? forward : [...forward, ...forward.map(({ from, to }) => ({ from: to, to: from }))];
}

/** Applies `change` to each of `directions`, and omits the directions that no longer have a fault. */
export function withImpairment(
  faults: readonly LinkFault[],
  directions: readonly Direction[],
  change: Partial<Impairment>,
): readonly LinkFault[] {
  const changed = new Map(faults.map((fault) => [nameOf(fault), fault]));
  for (const { from, to } of directions) {
    const name = nameOf({ from, to });
    changed.set(name, { ...noImpairment, ...changed.get(name), ...change, from, to });
  }
  return [...changed.values()]
    .filter(({ cut, delayMs, drop }) => cut || delayMs > 0 || drop > 0)
    .sort((a, b) => a.from - b.from || a.to - b.to);
}

/** The active faults, shared by the transport and by requests between nodes. */
export class LinkFaults {
  private faults: ReadonlyMap<string, LinkFault> = new Map();
  private readonly listeners: (() => void)[] = [];

  get list(): readonly LinkFault[] {
    return [...this.faults.values()];
  }

  get isEmpty(): boolean {
    return this.faults.size === 0;
  }

  /** Replaces all active faults. */
  replace(faults: readonly LinkFault[]): void {
    this.faults = new Map(faults.map((fault) => [nameOf(fault), fault]));
    for (const listener of this.listeners) listener();
  }

  of(direction: Direction): Impairment {
    return this.faults.get(nameOf(direction)) ?? noImpairment;
  }

  /** Calls `listener` after each change. */
  onChange(listener: () => void): void {
    this.listeners.push(listener);
  }
}

function nameOf({ from, to }: Direction): string {
  return `${from}→${to}`;
}
