/** Which spaces there are, and how full they are, as the node says that is asked. */
import { effect, signal } from "@preact/signals";
import { getSpaces, type Space } from "./api.ts";
import { latest } from "./state.ts";

/** As the node lists them, `default` first; none until they are known, and where nodes know no spaces. */
export const spaces = signal<readonly Space[]>([]);

/** How often they are asked for; where they are many, the answer is long. Milliseconds. */
const everyMs = 5000;
const manyEveryMs = 30_000;
const many = 500;

/** Asks again and again while the page is seen and a node answers. */
export function watchSpaces(): void {
  let dueAt = 0;
  effect(() => {
    if (latest.value === null || document.hidden || performance.now() < dueAt) return;
    dueAt = Infinity;
    void refresh().finally(() => {
      dueAt = performance.now() + (spaces.peek().length > many ? manyEveryMs : everyMs);
    });
  });
}

async function refresh(): Promise<void> {
  const answer = await getSpaces();
  spaces.value = answer.ok ? answer.value.spaces : spaces.value.map(withoutStatus);
}

/** A space whose leader and size are no longer known. */
export function withoutStatus(space: Space): Space {
  return { ...space, leader: null, keys: null, bytes: null };
}
