/** A plan does not outlive the history in which it was made. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { withEmbeddedHosts } from "./embedded_host.ts";

test(
  "a plan whose revision a restore has lost is refused, and a plan of the backup's revision is applied",
  withEmbeddedHosts(async (host) => {
    const member = `--id 1 --servers 1,${host.at}`;
    const proa = `PROA_ENDPOINTS=${host.service} proa`;
    writeFileSync(join(host.home, "app.env"), "a=2\n");
    await host.embed(`${member} --data ~/first`);
    await host.ok(`${proa} put app/feature on && ${proa} backup save saved && ${proa} del app/feature`);
    expect(await host.ok(`${proa} kv apply app.env --prefix app/ --dry-run`)).toEndWith("delete 0 rev=3");
    await host.kill();
    await host.ok(`proa backup restore saved --data second ${member}`);
    await host.embed(`${member} --data ~/second`);
    const refusal = await host.run(`${proa} kv apply app.env --prefix app/ --if-rev 3`);
    expect(refusal).toMatchObject({ status: 5, stderr: expect.stringContaining("was restored") });
    expect(await host.ok(`${proa} kv apply app.env --prefix app/ --if-rev 2`)).toContain("- app/feature\n");
  }),
);
