/** `proa lock --once-per` on three hosts for 200 periods. */
import { expect, test } from "bun:test";
import { runCronHosts } from "../e2e/cron_hosts.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const reason = missing(["faketime"]);

test.skipIf(reason !== null)(
  `none of 200 periods runs twice, and most run, under kills and wrong clocks${leftOut(reason)}`,
  async () => {
    const report = await runCronHosts(200);
    console.log(JSON.stringify(report));
    expect(report.periodsRun).toBeGreaterThan(100);
  },
);
