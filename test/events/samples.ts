/** One event of each kind, as a cluster of three could tell it. */
import { allKinds, type EventContent, type EventKind, type FactsOf, type NodeEvent } from "../../src/events/mod.ts";

const log = { lastIndex: 41, lastTerm: 4 };
const refusal = { candidate: 2, forTerm: 5, leader: 1, votedFor: null, ...log };

const facts: { readonly [K in EventKind]: FactsOf<K> } = {
  "election-timeout": { leader: 1, silentMs: 612.4 },
  "pre-votes-asked": { forTerm: 5, silentMs: 612.4, ...log },
  "pre-vote-granted": { candidate: 2, forTerm: 5 },
  "pre-vote-refused": { ...refusal, reason: "hears-leader" },
  "votes-asked": { silentMs: 612.4, preVotes: [1, 2], transferFrom: null, ...log },
  "vote-granted": { candidate: 2 },
  "vote-refused": { ...refusal, reason: "log-behind" },
  elected: { votes: [1, 2], voters: 3 },
  "leader-followed": { leader: 2 },
  "stepped-down": { role: "leader", reason: "no-quorum", from: null, refusedBy: [], forTerm: 5 },
  "transfer-started": { to: 3 },
  "transfer-ordered": { to: 3 },
  "transfer-failed": { to: 3 },
  "noop-appended": { index: 42 },
  "entries-sent": { to: 3, first: 42, last: 45, entryTerm: 5 },
  "entries-stored": { first: 42, last: 42, entryTerm: 5 },
  "append-refused": { leader: 1, previousIndex: 60, previousTerm: 5, lastIndex: 41 },
  "follower-behind": { peer: 3, next: 42 },
  "tail-cut": { leader: 2, first: 42, last: 43, entryTerm: 4 },
  committed: { first: 42, last: 45, entryTerm: 5, storedBy: [1, 3], voters: 3 },
  applied: { first: 42, last: 45, revision: 12 },
  "flow-skipped": { count: 7312, firstIndex: 1809, lastIndex: 9120, commitIndex: 9100 },
  "snapshot-taken": { index: 41, bytes: 1_234_567, firstIndex: 20 },
  "snapshot-sent": { to: 3, index: 41, bytes: 12_345 },
  "snapshot-installed": { leader: 2, index: 41, bytes: 812 },
  "corruption-found": { problem: "the value at offset 0 of 0-1.segment: missing" },
  "members-changed": { index: 44, voters: [1, 2, 3], learners: [4], outgoing: [] },
  "voters-bound": { index: 2, nodes: [1, 2] },
  "replacement-started": { voter: 3, spare: 4, failure: "stalled", failedMs: 60_000 },
  "voter-replaced": { voter: 3, spare: 4, silentMs: 60_000 },
  removed: {},
  "peer-lost": { peer: 3, silentMs: 406 },
  "peer-back": { peer: 3, silentMs: 61_000 },
  "faults-set": { links: "1 ↔ 2 cut" },
  started: { isNew: false, ...log },
  stopping: {},
};

/** What a node in term 5 says of one kind. */
export function sampleOf(kind: EventKind): EventContent {
  return { kind, term: 5, facts: facts[kind] } as EventContent;
}

export const samples: readonly NodeEvent[] = allKinds.map((kind, at) => ({
  ...sampleOf(kind),
  number: at + 1,
  time: Date.UTC(2026, 0, 2, 3, 4, 5) + at,
  node: 2,
  boot: 1,
  space: "default",
}));
