/** The list of spaces and their usage, as the connected node reports them. */
import { effect, signal } from "@preact/signals";
import { call } from "./api.ts";
import { latest } from "./state.ts";
import type { Space } from "./shapes.ts";

/** In the node's order, `default` first. Empty until loaded, and on builds without spaces. */
export const spaces = signal<readonly Space[]>([]);

/** The poll interval. It is longer with many spaces, because the response is large. Milliseconds. */
const pollIntervalMs = 5000;
const slowPollIntervalMs = 30_000;
const slowPollSpacesMin = 500;

/** Polls the spaces while the page is visible and a node responds. */
export function watchSpaces(): void {
  let dueAt = 0;
  let leaders = "";
  effect(() => {
    if (latest.value === null || document.hidden) return;
    const current = latest.value.nodes.map(({ status }) => String(status?.leader)).join();
    // A lost node or an election may have changed the leader of any space.
    if (dueAt === Infinity || (current === leaders && performance.now() < dueAt)) return;
    [leaders, dueAt] = [current, Infinity];
    void call("GET /v1/spaces", {}).then((response) => {
      spaces.value = response.ok ? response.value.spaces : spaces.value.map(withoutStatus);
      dueAt = performance.now() + (spaces.value.length > slowPollSpacesMin ? slowPollIntervalMs : pollIntervalMs);
    });
  });
}

/** A space whose leader and size are no longer known. */
export function withoutStatus(space: Space): Space {
  return { ...space, leader: null, keys: null, bytes: null };
}
