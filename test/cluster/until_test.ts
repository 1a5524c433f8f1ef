/** The waits of the tests, in virtual time. */
import { expect, test } from "bun:test";
import { systemPlatform } from "../../src/runtime/platform.ts";
import { loggedProgress, untilDone } from "../helpers/until.ts";
import { inVirtualTime } from "./virtual_cluster.ts";

test("a wait outlasts its limit while the work advances, and fails when the work stops or repeats itself", () =>
  inVirtualTime(async () => {
    const waitForTenSteps = (describe: (step: number) => number): Promise<true | string> => {
      const startedAt = systemPlatform.clock.now();
      const step = (): number => Math.floor((systemPlatform.clock.now() - startedAt) / 500);
      const work = { progress: () => `step ${describe(step())}`, limitMs: 1000 };
      return untilDone("ten steps", () => step() >= 10, work).catch((error) => error.message);
    };
    expect(await waitForTenSteps((step) => step)).toBe(true);
    expect(await waitForTenSteps((step) => Math.min(step, 4))).toBe("gave up waiting: ten steps; stuck at step 4");
    expect(await waitForTenSteps((step) => step % 2)).toStartWith("gave up waiting");
  }));

test("the progress in a log leaves out times and other events", () => {
  const log = [
    "2026-12-30T15:34:19.028Z info  receiving snapshot index=237 percent=16 bytes=16 total=100",
    "2026-12-30T15:34:24.078Z info  receiving snapshot index=237 percent=26 bytes=26 total=100",
    "2026-12-30T15:34:25.000Z info  role role=follower term=3 leader=1",
  ];
  expect(loggedProgress(log.join("\n")).trim()).toBe("receiving snapshot index=237 percent=26 bytes=26 total=100");
});
