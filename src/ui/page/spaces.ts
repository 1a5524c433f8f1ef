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
  let leaders = "";
  effect(() => {
    if (latest.value === null || document.hidden) return;
    const current = latest.value.nodes.map(({ status }) => String(status?.leader)).join();
    // A lost node or an election may have changed the leader of any space, and without a quorum no new list comes.
    if (current !== leaders) {
      leaders = current;
      spaces.value = spaces.peek().map(withoutLeader);
      if (dueAt !== Infinity) dueAt = 0;
    }
    if (performance.now() < dueAt) return;
    dueAt = Infinity;
    void getSpaces().then((answer) => {
      const list = answer.ok ? answer.value.spaces : spaces.value.map(withoutStatus);
      const isCurrent = current === leaders;
      spaces.value = isCurrent ? list : list.map(withoutLeader);
      dueAt = isCurrent ? performance.now() + (list.length > many ? manyEveryMs : everyMs) : 0;
    });
  });
}

function withoutLeader(space: Space): Space {
  return { ...space, leader: null };
}

/** A space whose leader and size are no longer known. */
export function withoutStatus(space: Space): Space {
  return { ...space, leader: null, keys: null, bytes: null };
}
