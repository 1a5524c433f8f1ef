/** What happened: the events of all nodes that the browser reaches, in the order of their times. */
import { computed, effect, signal } from "@preact/signals";
import type { EventKind, topics } from "../../events/mod.ts";
import { follow, placeOf } from "./api.ts";
import { isSignInNeeded } from "./session.ts";
import { pathInSpace, space } from "./space.ts";
import { isBusy, isHidden, latest, lookSoon } from "./state.ts";

export type Topic = keyof typeof topics;

export interface Happening {
  /** Names the event among those of all nodes. */
  readonly key: string;
  /** Milliseconds since 1970, by the clock of the node. */
  readonly at: number;
  /** Null for an order that was given on this page. */
  readonly node: number | null;
  readonly term: number;
  readonly topic: Topic;
  /** Null for an order. */
  readonly kind: EventKind | null;
  /** A sentence whose subject is the node. */
  readonly text: string;
  readonly isBig: boolean;
  /** Whether only leaders do it. */
  readonly isLeaders: boolean;
  /** Whether it is one of the steps that each entry takes, of which only the commit is worth a line by itself. */
  readonly isStep: boolean;
}

/** An event as `GET /v1/events` has it. */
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

/** Whether the reader wants each step that an entry takes. */
export const wantsSteps = signal(false);

const keptMax = 5000;
/** Of what happened before the page was opened. */
const earlierMax = 500;
/** Events are shown together, since each change of the list costs a layout; under load with the next look at the cluster, or after so long. Milliseconds. */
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

/** The kinds about the log, and whether they are steps that each entry takes. */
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

/** The kinds of the smaller topics; all others are about elections where they speak of votes and leaders, else about the log. */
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

/** What nodes are asked for, as a path with its query; null while nobody sees the page. */
const wanted = computed(() => {
  const kinds = wantsSteps.value ? "" : `&kinds=${news.join()}`;
  return isHidden.value ? null : pathInSpace(`events?last=${String(earlierMax)}${kinds}`);
});

/** Listens to each node, as soon as it is known. */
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
      seen = ""; // what was left out before is wanted, too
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
        const event = JSON.parse(data) as Partial<EventJson>; // described by the API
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
    // A follower learns of each commit a little later: that is no news.
    isStep: steps.has(kind) || (kind === "committed" && !isCommit),
  });
}

/** Notes an order that was given here: nodes tell only what became of it. */
export function noteOrder(command: string): void {
  const at = Date.now();
  const term = happenings.value.at(-1)?.term ?? 0;
  const shared = { kind: null, topic: "faults", isBig: true, isLeaders: false, isStep: false } as const;
  gathered.push({ key: `order ${String(at)}`, at, node: null, term, text: `You: ${command}`, ...shared });
  show();
}

/** What a node tells again and again, without a leader or under load: the last time is enough. */
const repeated = new Set<EventKind>([
  "committed",
  "pre-votes-asked",
  "pre-vote-refused",
  "pre-vote-granted",
  "election-timeout",
]);

function withoutRepetition(events: readonly Happening[]): readonly Happening[] {
  /** What each node tells later, before anything else happens to it. */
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
  // A node that does not have the space passes on what another one tells.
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

/** All nodes tell of the same fault or member: one line is enough. */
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
