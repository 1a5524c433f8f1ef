/** The dashboard's state: samples of the cluster, taken twice a second, and the time that is displayed. */
import { computed, signal } from "@preact/signals";
import * as api from "./api.ts";
import { type ClusterView, silenced, staleReason, viewOf } from "./cluster_view.ts";
import { loadBetween } from "./load.ts";
import { isSignInNeeded } from "./session.ts";
import type { DemoState, Sample } from "./shapes.ts";
import { space } from "./space.ts";

/** The poll interval. A hidden page polls slowly, only to update the status in its title. Milliseconds. */
const lookEveryMs = 500;
const hiddenEveryMs = 5000;
/** At this many puts per second or more, the page polls less often to reduce its load on the cluster. */
const busyPuts = 2000;
const busyEveryMs = 2000;
/** Polls faster without a leader, to show the election result quickly. */
const leaderlessEveryMs = 200;
/** How far back the page can show the cluster. Milliseconds. */
export const memoryMs = 10 * 60_000;

/** Oldest first. The array is mutated in place, so read {@link latest} too in order to subscribe to changes. */
export const samples: Sample[] = [];
export const latest = signal<Sample | null>(null);

/** The displayed time; null for the live view. */
export const moment = signal<number | null>(null);

/** Whether the page is hidden. */
export const isHidden = signal(document.hidden);

/** Since when no node has responded; null while one does. */
export const lostSince = signal<number | null>(null);

/** Why the space in the URL cannot be shown; null if it can. */
export const spaceProblem = signal<string | null>(null);

/** Whether the cluster is a demo, and whether this page may inject faults. */
export const demoAccess = signal<"unknown" | "none" | "locked" | "open">("unknown");

/** A node, or a link as two of them. */
export type Selection = { readonly node: number } | { readonly link: readonly [number, number] } | null;
export const selected = signal<Selection>(null);

export const shown = computed<Sample | null>(() => {
  const newest = latest.value;
  return moment.value === null ? newest : (sampleAt(moment.value) ?? newest);
});

export const view = computed<ClusterView | null>(() => {
  const sample = shown.value;
  if (sample === null) return null;
  const seen = viewOf(sample, (id) => silentSince(id, sample.at));
  return lostSince.value !== null && moment.value === null ? silenced(seen) : seen;
});

/** Why the keys may be out of date; null if they come from a node that is in contact with the leader. */
export const staleness = computed<string | null>(() => {
  if (lostSince.value !== null) return "no node responds";
  return latest.value === null ? null : staleReason(latest.value);
});

/** The last sample at or before `at`. */
export function sampleAt(at: number): Sample | undefined {
  return samples.findLast((sample) => sample.at <= at) ?? samples[0];
}

/** When node `id` last responded at or before `at`; null if it never did. */
function silentSince(id: number, at: number): number | null {
  const answered = samples.findLast(
    (sample) => sample.at <= at && sample.nodes.some((node) => node.id === id && node.status !== null),
  );
  return answered?.at ?? null;
}

/** Triggers the next poll immediately. */
export let lookSoon = (): void => undefined;

/** Polls the cluster for as long as the page is open. */
export async function watchCluster(): Promise<never> {
  document.addEventListener("visibilitychange", () => {
    isHidden.value = document.hidden;
    if (!document.hidden) lookSoon();
  });
  space.subscribe(() => {
    lookSoon();
  });
  for (;;) {
    const startedAt = performance.now();
    await look();
    await new Promise<void>((resolve) => {
      lookSoon = resolve;
      setTimeout(resolve, Math.max(50, pauseMs() - (performance.now() - startedAt)));
    });
  }
}

/** The interval between the starts of two polls. */
function pauseMs(): number {
  if (isHidden.value) return hiddenEveryMs;
  if (view.peek()?.leader === null) return leaderlessEveryMs;
  return isBusy() ? busyEveryMs : lookEveryMs;
}

export function isBusy(): boolean {
  const [before, now] = [samples.at(-3), samples.at(-1)];
  return before !== undefined && now !== undefined && (loadBetween(before, now).puts ?? 0) >= busyPuts;
}

async function look(): Promise<void> {
  if (isSignInNeeded.value) return;
  const { value: asked } = space;
  const [answer, demo] = await Promise.all([api.getNodes(), lookAtDemo()]);
  if (asked !== space.value) return look();
  spaceProblem.value = !answer.ok && answer.code === "NO_SPACE" ? answer.message : null;
  if (!answer.ok) {
    if (answer.status === 401 || spaceProblem.value !== null) return;
    if (await api.moveOn(knownServices())) return look();
    lostSince.value ??= Date.now();
    return;
  }
  lostSince.value = null;
  const sample = { at: Date.now(), space: asked, ...answer.value, demo, ownReads: api.ownReads };
  if (latest.value !== null && latest.value.space !== asked) forget();
  samples.push(sample);
  while ((samples[0]?.at ?? sample.at) < sample.at - memoryMs) samples.shift();
  latest.value = sample;
}

/** Discards the samples of the previous space. */
function forget(): void {
  samples.length = 0;
  moment.value = stillEnd.value = selected.value = null;
}

async function lookAtDemo(): Promise<DemoState | null> {
  const access = demoAccess.value;
  if (access === "none" || access === "locked") return null;
  const answer = await api.getDemo();
  if (answer.ok) demoAccess.value = "open";
  else if (answer.status === 404) demoAccess.value = "none";
  else if (answer.status === 403) demoAccess.value = "locked";
  return answer.ok ? answer.value : (latest.value?.demo ?? null);
}

export function knownServices(): readonly string[] {
  return latest.value?.nodes.map(({ service }) => service) ?? [];
}

/** The fixed end of the timeline and charts while the page is paused; null in the live view. */
export const stillEnd = signal<number | null>(null);

export function goTo(at: number): void {
  stillEnd.value ??= latest.value?.at ?? null;
  moment.value = at;
}

/** Pauses or resumes the live view. */
export function togglePause(): void {
  const now = latest.value?.at ?? null;
  if (moment.value === null && now !== null) goTo(now);
  else moment.value = stillEnd.value = null;
}
