/** What the page knows: samples of the cluster, twice a second, and the moment of them that is shown. */
import { computed, signal } from "@preact/signals";
import * as api from "./api.ts";
import { type ClusterView, silenced, staleReason, viewOf } from "./cluster_view.ts";
import { loadBetween } from "./load.ts";
import { isSignInNeeded } from "./session.ts";
import type { DemoState, Sample } from "./shapes.ts";
import { space } from "./space.ts";

/** How often the cluster is looked at; while nobody sees the page, for the sign in its title alone. Milliseconds. */
const lookEveryMs = 500;
const hiddenEveryMs = 5000;
/** While the cluster does so many puts a second, or more, it has better things to do than to answer the page. */
const busyPuts = 2000;
const busyEveryMs = 2000;
/** While there is no leader, the next one is awaited. */
const leaderlessEveryMs = 200;
/** How far back the page can show the cluster. Milliseconds. */
export const memoryMs = 10 * 60_000;

/** In the order of their times. The array is changed in place: read it where {@link latest} is read. */
export const samples: Sample[] = [];
export const latest = signal<Sample | null>(null);

/** The moment that is shown; null is now. */
export const moment = signal<number | null>(null);

/** Whether nobody sees the page. */
export const isHidden = signal(document.hidden);

/** Since when no node has answered; null while one does. */
export const lostSince = signal<number | null>(null);

/** Why there is nothing to see of the space in the address; null where there is. */
export const spaceProblem = signal<string | null>(null);

/** Whether the cluster is a demo, and whether it may be broken from here. */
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

/** Since when node `id` had not answered at the moment `at`; null where it did, or never has. */
function silentSince(id: number, at: number): number | null {
  const answered = samples.findLast(
    (sample) => sample.at <= at && sample.nodes.some((node) => node.id === id && node.status !== null),
  );
  return answered?.at ?? null;
}

/** Ends the pause before the next look: something has just happened. */
export let lookSoon = (): void => undefined;

/** Looks at the cluster for as long as the page is open. */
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

/** Between the beginnings of two looks. */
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

/** Of a space that is no longer shown nothing says how the next one was. */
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

/** Where lanes and charts end while a moment is shown, so that they stand still, too; null while they go on. */
export const stillEnd = signal<number | null>(null);

export function goTo(at: number): void {
  stillEnd.value ??= latest.value?.at ?? null;
  moment.value = at;
}

/** Stops the time of the page, or lets it go on. */
export function togglePause(): void {
  const now = latest.value?.at ?? null;
  if (moment.value === null && now !== null) goTo(now);
  else moment.value = stillEnd.value = null;
}
