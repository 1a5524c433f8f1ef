/** Followers whose process freezes while their keys change and are compacted, and whose loops resume at any time (U7). */
import { compactAll } from "../calls/admin_methods.ts";
import { Draws } from "../calls/draws.ts";
import { makeCall } from "../clients/caller.ts";
import { Follower, keyViews, mirrorView } from "../clients/follower.ts";
import type { Stage } from "./stage.ts";

export async function fallBehind(stage: Stage): Promise<void> {
  const { cluster, prefix } = stage;
  const writer = stage.newSession();
  const session = stage.newSession();
  const draw = new Draws(session);
  const thaw = Promise.withResolvers<undefined>();
  // A mirror reads on while its loop is busy, so it has the most interleavings.
  const views = [...keyViews(session, prefix), ...draw.some(7, 9, () => mirrorView(session, prefix))];
  const followers = views.map((view) => new Follower(session, view));
  await stage.write(writer);
  for (const follower of followers) {
    const isBusy = draw.chance(0.7);
    follower.work = async () => {
      if (isBusy) await thaw.promise.then(() => session.sleep(draw.roundTripsMs(draw.of([1, 2]))));
    };
    cluster.spawn(follower.run());
  }
  await stage.settle(followers);
  const resume = session.machine.pause();
  for (let writes = 0; writes < 2; writes++) await Promise.all(draw.some(1, 3, () => stage.write(writer)));
  if (draw.chance(0.9)) await makeCall(writer, compactAll);
  resume();
  thaw.resolve(undefined);
  if (draw.chance(0.5)) await stage.write(writer);
  await stage.settle(followers);
  for (const follower of followers) follower.stop();
}
