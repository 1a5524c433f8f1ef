/** Collects the events of all nodes that the browser can reach, ordered by time. */
import { computed, effect, signal } from "@preact/signals";
import type { EventKind, topics } from "../../events/mod.ts";
import { follow, placeOf } from "./api.ts";
import { isSignInNeeded } from "./session.ts";
import { pathInSpace, space } from "./space.ts";
import { isBusy, isHidden, latest, lookSoon } from "./state.ts";

export type Topic = keyof typeof topics;

export interface Happening {
  /** Unique across all nodes. */
  readonly key: string;
  /** Milliseconds since 1970, by the clock of the node. */
  readonly at: number;
  /** Null for an action that the user ran on this page. */
  readonly node: number | null;
  readonly term: number;
  readonly topic: Topic;
  /** Null for a user action. */
  readonly kind: EventKind | null;
  /** A sentence whose subject is the node. */
  readonly text: string;
  readonly isBig: boolean;
  /** Whether only leaders emit this event. */
  readonly isLeaders: boolean;
  /** Whether this is a per-entry replication step. Of these steps, only the commit is shown by default. */
  readonly isStep: boolean;
}

/** An event as `GET /v1/events` returns it. */
interface EventJson {
  readonly id: string;
  readonly time: string;
  readonly node: number;
  readonly term: number;
  readonly kind: EventKind;
  readonly facts: Readonly<Record<string, unknown>>;
  readonly text: string;
}

export const happenings = signal<readonly Happening[]>([]);

/** Whether the user wants to see every replication step. */
export const wantsSteps = signal(false);

const keptMax = 5000;
/** The maximum number of events to load from before the page was opened. */
const earlierMax = 500;
/**
 * Events are rendered in batches, because each change of the list costs a layout. Under load, a batch is rendered at
 * the next poll or after the longer delay. Milliseconds.
 */
const gatherMs = 200;
const busyGatherMs = 2000;

const bigKinds = new Set<EventKind>(["elected", "stepped-down", "faults-set", "peer-lost", "removed", "tail-cut"]);

const leaderKinds = new Set<EventKind>([
  ...([
    "elected",
    "noop-appended",
    "entries-sent",
    "follower-behind",
    "snapshot-sent",
    "peer-lost",
    "peer-back",
  ] as const),
  ...(["transfer-started", "transfer-ordered", "transfer-failed"] as const),
]);

/** The kinds of log events, and whether each is a per-entry step. */
const logKinds: Readonly<Record<keyof (typeof topics)["log"], "step" | "news">> = {
  "noop-appended": "news",
  "entries-sent": "step",
  "entries-stored": "step",
  "append-refused": "news",
  "follower-behind": "news",
  "tail-cut": "news",
  committed: "news",
  applied: "step",
  "flow-skipped": "step",
  "snapshot-taken": "news",
  "snapshot-sent": "news",
  "snapshot-installed": "news",
};
const steps = new Set<string>(
  Object.keys(logKinds).filter((kind) => logKinds[kind as keyof typeof logKinds] === "step"),
);
const rareTopics: readonly Topic[] = ["election", "members", "peers", "faults", "node"];
const news = [...rareTopics, ...Object.keys(logKinds).filter((kind) => !steps.has(kind))];

/**
 * The kinds of the smaller topics. Other kinds are election events if they match `electionKind`, otherwise log events.
 */
const topicOf: Partial<Record<EventKind, Topic>> = {
  "members-changed": "members",
  "voters-bound": "members",
  removed: "members",
  "peer-lost": "peers",
  "peer-back": "peers",
  "faults-set": "faults",
  started: "node",
  stopping: "node",
};
const electionKind = /vote|elect|leader|stepped|transfer/;

let gathered: Happening[] = [];
let showing: ReturnType<typeof setTimeout> | undefined;
const followed = new Set<string>();

/** The path and query of the event stream; null while the page is hidden. */
const wanted = computed(() => {
  const kinds = wantsSteps.value ? "" : `&kinds=${news.join()}`;
  return isHidden.value ? null : pathInSpace(`events?last=${String(earlierMax)}${kinds}`);
});

/** Subscribes to each node's events as soon as the node is known. */
export function watchEvents(): void {
  effect(() => {
    for (const { id, service } of latest.value?.nodes ?? []) {
      if (followed.has(service)) continue;
      followed.add(service);
      void listenTo(id, service);
    }
  });
  latest.subscribe(() => {
    if (isBusy()) show();
  });
  space.subscribe(() => {
    gathered = [];
    happenings.value = [];
  });
}

async function listenTo(node: number, service: string): Promise<void> {
  let seen = "";
  let asked = wanted.value;
  do {
    const now = wanted.value;
    if (now !== null && now !== asked) {
      seen = ""; // also fetch the events that the previous filter excluded
      asked = now;
    }
    const changed = new AbortController();
    const stopWatching = wanted.subscribe((next) => {
      if (next !== now) changed.abort();
    });
    const at = placeOf({ id: node, service });
    if (now !== null && at !== null && !isSignInNeeded.value) {
      const stream = { at, seen, signal: changed.signal };
      const take = (data: string): void => {
        const event = JSON.parse(data) as Partial<EventJson>; // the API defines this shape
        if (event.id === undefined || changed.signal.aborted) return; // a gap notice has no id
        seen = event.id;
        gather(event as EventJson);
      };
      // Commits can fill the whole backlog of the live stream, so earlier elections need their own request.
      await follow(pathInSpace(`events?follow=false&kinds=${rareTopics.join()}`), { ...stream, take });
      await follow(now, { ...stream, take });
    }
    await pause(now === null ? Infinity : 1000, changed.signal);
    stopWatching();
  } while (latest.value?.nodes.some((known) => known.service === service) !== false);
  followed.delete(service);
}

/** Ends early where `signal` is aborted. */
function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    signal.addEventListener("abort", () => {
      resolve();
    });
    if (ms < Infinity) setTimeout(resolve, ms);
  });
}

function gather({ id, time, node, term, kind, facts, text }: EventJson): void {
  if (kind === "elected" || kind === "leader-followed") lookSoon();
  if (gathered.length === 0) showing = setTimeout(show, isBusy() ? busyGatherMs : gatherMs);
  const isCommit = kind === "committed" && Array.isArray(facts["stored_by"]) && facts["stored_by"].length > 0;
  gathered.push({
    key: `${String(node)} ${id}`,
    at: Date.parse(time),
    node,
    term,
    kind,
    topic: topicOf[kind] ?? (electionKind.test(kind) ? "election" : "log"),
    text,
    isBig: bigKinds.has(kind) && (kind !== "stepped-down" || facts["role"] === "leader"),
    isLeaders: isCommit || leaderKinds.has(kind),
    // A follower's commit event only repeats the leader's.
    isStep: steps.has(kind) || (kind === "committed" && !isCommit),
  });
}

/** Records an action that the user ran on this page. Nodes report only its effects. */
export function noteOrder(command: string): void {
  const at = Date.now();
  const term = happenings.value.at(-1)?.term ?? 0;
  const shared = { kind: null, topic: "faults", isBig: true, isLeaders: false, isStep: false } as const;
  gathered.push({ key: `order ${String(at)}`, at, node: null, term, text: `You: ${command}`, ...shared });
  show();
}

/** Events that repeat without a leader or under load. Only the last of a run is shown. */
const repeated = new Set<EventKind>([
  "committed",
  "pre-votes-asked",
  "pre-vote-refused",
  "pre-vote-granted",
  "election-timeout",
]);

function withoutRepetition(events: readonly Happening[]): readonly Happening[] {
  /** For each node, the repeated kinds that occur later, before any other event of that node. */
  const later = new Map<number | null, Set<EventKind>>();
  const kept = events.toReversed().filter(({ node, kind, isStep }) => {
    if (isStep) return true;
    const told = later.get(node);
    if (kind === null || !repeated.has(kind)) return later.delete(node) || true;
    if (told?.has(kind) === true) return false;
    later.set(node, (told ?? new Set()).add(kind));
    return true;
  });
  return kept.toReversed();
}

function show(): void {
  clearTimeout(showing);
  if (gathered.length === 0) return;
  // Removes duplicates: a node that does not host the space relays the events of another node.
  const each = new Map([...happenings.value, ...gathered].map((event) => [event.key, event]));
  const all = [...each.values()].sort((a, b) => a.at - b.at);
  gathered = [];
  const distinct = withoutRepetition(withoutEchoes(all));
  // Log events have their own limit, so that write load does not evict elections.
  const newest = (isLog: boolean): readonly Happening[] =>
    distinct.filter(({ topic }) => (topic === "log") === isLog).slice(-keptMax);
  const kept = new Set([...newest(true), ...newest(false)]);
  happenings.value = distinct.filter((event) => kept.has(event));
}

/** All nodes report the same fault or membership change, so only the first report is kept. */
function withoutEchoes(events: readonly Happening[]): readonly Happening[] {
  const toldAt = new Map<string, number>();
  return events.filter(({ topic, text, at }) => {
    if (topic !== "faults" && topic !== "members") return true;
    const isEcho = at - (toldAt.get(text) ?? -Infinity) < echoMs;
    if (!isEcho) toldAt.set(text, at);
    return !isEcho;
  });
}

const echoMs = 2000;
