/** The choice of a service's user, by a caller other than root. */
import { expect, test } from "bun:test";
import { chownSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const notRoot = missing(["getent"], { root: true });

test.skipIf(notRoot !== null)(`the owner of a node can plan a service for it${leftOut(notRoot)}`, () =>
  inTempDirectory(async (data) => {
    chownSync(data, 54321, 54321);
    const files = { data, executable: "/bin/sh", inputs: [], auditLog: null, outputs: [], mounted: [] };
    const script = `
      import { accountFor } from "./cli/commands/node/service_account.ts";
      process.chdir("/");
      process.setuid(54321);
      console.log(accountFor(${JSON.stringify(files)}).user);`;
    const { stdout, stderr } = await run(process.execPath, ["-e", script], { cwd: join(import.meta.dirname, "../..") });
    expect([stderr, stdout]).toEqual(["", "54321\n"]);
  }),
);
