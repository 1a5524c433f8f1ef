/** The events that a node emits: all kinds and their fields. */
import { faultKinds, memberKinds, nodeKinds, peerKinds } from "./cluster_kinds.ts";
import { electionKinds } from "./election_kinds.ts";
import type { Kind, ValuesOf } from "./facts.ts";
import { logKinds } from "./log_kinds.ts";

/** The kinds by topic. In a filter, a topic selects all of its kinds. */
export const topics = {
  election: electionKinds,
  log: logKinds,
  members: memberKinds,
  peers: peerKinds,
  faults: faultKinds,
  node: nodeKinds,
} as const;

export const kinds = {
  ...electionKinds,
  ...logKinds,
  ...memberKinds,
  ...peerKinds,
  ...faultKinds,
  ...nodeKinds,
} as const;

export type EventKind = keyof typeof kinds;
export type FactsOf<K extends EventKind> = (typeof kinds)[K] extends Kind<infer F> ? ValuesOf<F> : never;

/** A kind with its fields, as a discriminated union. */
export type EventData = {
  readonly [K in EventKind]: { readonly kind: K; readonly facts: FactsOf<K> };
}[EventKind];

/** The content of an event, before the node adds its id and the time. */
export type EventContent = EventData & {
  /** The term that the node is in. */
  readonly term: number;
};

const perEntryKinds: ReadonlySet<string> = new Set(
  Object.entries(kinds).flatMap(([kind, { isPerEntry }]: [string, { readonly isPerEntry?: true }]) =>
    isPerEntry === true ? [kind] : [],
  ),
);

/** Whether events of this kind are emitted per entry, which means thousands per second under load. */
export function isPerEntryKind(kind: EventKind): boolean {
  return perEntryKinds.has(kind);
}

/** An event of a running node. */
export type NodeEvent = EventContent & {
  /** The sequence number since the node started, from 1. Together with `boot`, it identifies the event. */
  readonly number: number;
  /** The node's wall clock, in milliseconds since 1970. */
  readonly time: number;
  readonly node: number;
  /** The number of times the node has started. */
  readonly boot: number;
  /** The space that the event belongs to. */
  readonly space: string;
};

/** The event as a sentence without its subject, which is the node. */
export function textOf({ kind, facts, term }: EventContent): string {
  const { text } = kinds[kind] as { readonly text: (facts: EventContent["facts"], at: { term: number }) => string };
  return text(facts, { term });
}
