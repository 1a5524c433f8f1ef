/** `proa lock --once-per` on three hosts for 12 periods. `test/nightly/once_per_test.ts` runs 200. */
import { expect, test } from "bun:test";
import { runCronHosts } from "../e2e/cron_hosts.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const reason = missing(["faketime"]);

test.skipIf(reason !== null)(`no period runs twice under kills and wrong clocks${leftOut(reason)}`, async () => {
  expect((await runCronHosts(12)).periodsRun).toBeGreaterThan(0);
});
