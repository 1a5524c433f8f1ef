/** A candidate joins an election of which the observer has read only the oldest candidates (U7). */
import { windowSize } from "../../../client/leases/election.ts";
import { lockKeyPrefix } from "../../../client/leases/lock.ts";
import { pageSize } from "../../../lib/simulation.ts";
import { Follower } from "../clients/follower.ts";
import { leaderView } from "../clients/lock_holders.ts";
import type { Stage } from "./stage.ts";

const name = "late";

export async function observeLateCandidate(stage: Stage): Promise<void> {
  const session = await stage.connect();
  const { library } = session;
  const prefix = lockKeyPrefix(name);
  const keys = Array.from({ length: pageSize(windowSize) + 1 }, (_, at) => `${prefix}${100 + at}`);
  await Promise.all(keys.map((key) => library.put(key, "one")));
  const observer = new Follower(session, leaderView(session, name));
  observer.work = () => Promise.resolve();
  stage.cluster.spawn(observer.run());
  try {
    await stage.settle([observer]);
    const { items } = await library.range({ prefix });
    const [first, ...rest] = items.toSorted((a, b) => a.createRevision - b.createRevision).map(({ key }) => key);
    await library.delete(first ?? prefix); // makes room in the window
    await library.put(`${prefix}late`, "two");
    await Promise.all(rest.slice(0, -1).map((key) => library.delete(key)));
    await stage.settle([observer]);
  } finally {
    observer.stop();
  }
  await library.deleteRange({ prefix });
}
