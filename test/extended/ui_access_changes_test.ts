/** The views Access and Changes in a real browser, at their limits. */
import { expect, test } from "bun:test";
import { type Client, connect } from "../../src/mod.ts";
import { browserIsMissing, expectPresentable, type Page, withPage } from "../browser/browser.ts";
import { confirm, revertButton, revertTimeoutMs } from "../browser/reverts.ts";
import { clientOf, visit, withUi } from "../browser/signed_in.ts";
import { withCluster } from "../cluster/process_cluster.ts";
import { withHosts } from "../e2e/host.ts";
import { leftOut } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";

test.skipIf(browserIsMissing !== null)(
  `Access lists 10,000 users and 1,000 roles${leftOut(browserIsMissing)}`,
  withHosts(async (host) => {
    await host.start(`proa node start --init --advertise ${host.at}`);
    await host.token();
    using root = clientOf(host);
    const { admin } = root;
    await inParallel(1000, (at) =>
      admin.addRole({
        name: `role${at}`,
        rights: [
          ...Array.from({ length: 20 }, (_, part) => ({ access: "readwrite" as const, prefix: `team${at}/${part}/` })),
          { access: "read", prefix: "shared/" },
        ],
      }),
    );
    await inParallel(9999, (at) => admin.addUser({ name: `user${at}`, password: null, roles: [`role${at % 1000}`] }));
    await admin.createSpace({ name: "other" }); // last, because a second space slows changes of the policy
    for (const at of [0, 5, 777])
      await admin.changeRole(`role${at}`, { grant: [{ access: "write", prefix: `team${at}/`, space: "other" }] });
    await withPage("about:blank", async (page) => {
      await withUi(page, host, { query: "?view=access&key=shared/a" }, () => listsManyUsers(page));
    });
  }),
);

async function listsManyUsers(page: Page): Promise<void> {
  await page.getByText("1 user can write shared/a, and 9,999 users can only read it.").waitFor();
  expect(await page.locator("main tr").count()).toBeLessThan(60);
  await expectPresentable(page, "access-large");
  const users = page.getByRole("region", { name: "Users" });
  await users.getByRole("button", { name: "Show more users (9,988 left)" }).click();
  await users.getByRole("button", { name: "Show more users (9,888 left)" }).waitFor();
  await page.getByLabel("Filter users").fill("USER9998");
  await users.getByText("1 of 10,000").waitFor();
  await page.getByLabel("Filter roles").fill("team777/");
  await page.getByText("1 of 1,001").waitFor();
  await page.getByRole("button", { name: "Show more permissions" }).click();
  await page.locator('[data-role="role777"]').getByText("write prefix team777/ in space other").waitFor();
  await visit(page, "?view=access&space=other&key=team5/a");
  await page.getByText("11 users can write team5/a, and 0 users can only read it.").waitFor();
  await page.getByText("cannot read it").first().waitFor();
}

test.skipIf(browserIsMissing !== null)(
  `Changes reverts large values and 100,000 keys${leftOut(browserIsMissing)}`,
  () =>
    withCluster(async (cluster) => {
      using client = connect({ endpoints: [cluster.endpoint(1)], timeoutMs: 60_000 });
      await withPage(`http://${cluster.endpoint(1)}/`, async (page) => {
        await revertsLargeValues(page, client);
        await revertsLargeRevision(page, client);
      });
    }, 1),
);

async function revertsLargeValues(page: Page, client: Client): Promise<void> {
  const values = Array.from({ length: 6 }, (_, at) => new Uint8Array(7 << 20).fill(0xf0 + at));
  for (const [at, value] of values.entries()) await client.put(`large/${at}`, value, { large: true });
  const { revision } = await client.deleteRange({ prefix: "large/" });
  for (const at of [0, 1, 2, 3]) await client.put(`large/${at}`, values[5], { large: true });
  await client.put("large/4", values[4], { large: true });
  await visit(page, "?view=changes&prefix=large/");
  await page.getByRole("button", { name: "Show diff of large/5" }).first().click();
  await page.getByText("-(too large to compare, 7 MiB)").waitFor();
  await revertButton(page, revision).click();
  await page.getByLabel("all or nothing").uncheck({ timeout: revertTimeoutMs });
  await confirm(page, "Revert 1 key", "The revert kept 1 key, restored 1 key, skipped 4 keys.");
  expect(Buffer.compare((await client.get("large/5"))?.value ?? new Uint8Array(), values[5])).toBe(0);
}

async function revertsLargeRevision(page: Page, client: Client): Promise<void> {
  const keysFrom = (batch: number) =>
    Array.from({ length: 100 }, (_, at) => ({ put: `many/${batch}/${at}`, value: "1" }));
  await inParallel(1000, (batch) => client.txn({ then: keysFrom(batch) }));
  const { revision } = await client.deleteRange({ prefix: "many/" });
  await client.put("many/999/99", "2");
  await visit(page, "?view=changes&prefix=many/");
  const entry = page.locator(`[data-revision="${revision}"]`);
  await entry.getByText(/at least [\d,]+ keys/).waitFor();
  await page.locator(`[data-revision="${revision - 1}"]`).waitFor();
  await revertButton(page, revision).click();
  await page.getByLabel("all or nothing").uncheck({ timeout: revertTimeoutMs });
  await page.getByText("The revert will restore 99,999 keys, skip 1 key.").waitFor();
  await expectPresentable(page, "changes-large");
  await entry.getByRole("button", { name: "Show more keys", exact: true }).click();
  await until(async () => (await entry.getByRole("link", { name: "many/" }).count()) === 206);
  await confirm(page, "Revert 99,999 keys", "The revert restored 99,999 keys, skipped 1 key.");
  expect((await Array.fromAsync(client.scan({ prefix: "many/" }, { keysOnly: true }))).length).toBe(100_000);
}

async function inParallel(count: number, run: (at: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) await run(next++);
  };
  await Promise.all(Array.from({ length: 16 }, work));
}
