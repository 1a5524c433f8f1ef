/** The views Access and Changes in a real browser: at their limits, without users, without a quorum, on an old node. */
import { expect, test } from "bun:test";
import { type Client, connect } from "../../src/mod.ts";
import { browserIsMissing, expectPresentable, type Page, withPage } from "../browser/browser.ts";
import { clientOf, textsOf, visit, withUi } from "../browser/signed_in.ts";
import { withCluster } from "../cluster/process_cluster.ts";
import { withHosts } from "../e2e/host.ts";
import { obstacleToReleasedBuilds, release040, releasedBinary } from "../helpers/released_build.ts";
import { leftOut } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";

/** A preview or a revert may move many megabytes. */
const revertTimeoutMs = 180_000;

test.skipIf(browserIsMissing !== null)(
  `Access lists 10,000 users and 1,000 roles, and Changes checks permissions${leftOut(browserIsMissing)}`,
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
    await inParallel(9999, (at) =>
      admin.addUser({ name: `user${at}`, password: at === 0 ? "pw" : null, roles: [`role${at % 1000}`] }),
    );
    await admin.createSpace({ name: "other" }); // last, because a second space slows changes of the policy
    for (const at of [0, 5, 777])
      await admin.changeRole(`role${at}`, { grant: [{ access: "write", prefix: `team${at}/`, space: "other" }] });
    const { revision } = await root.put("shared/a", "1");
    await withPage("about:blank", async (page) => {
      await withUi(page, host, { query: "?view=access&key=shared/a" }, () => listsManyUsers(page));
      await withUi(page, host, { query: "?view=changes", flags: "--user user0" }, () => limitsUser(page, revision));
    });
  }),
  600_000,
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

async function limitsUser(page: Page, revision: number): Promise<void> {
  await page.getByText("You may not read all keys in space default. You may read:").waitFor();
  await expectPresentable(page, "changes-forbidden");
  await page.getByRole("link", { name: "prefix shared/" }).click();
  await revertButton(page, revision).click();
  await page.getByText("You cannot revert this revision: you may not write shared/a.").waitFor();
  expect(await page.getByRole("button", { name: "Revert 1 key" }).count()).toBe(0);
  await visit(page, "?view=changes&space=other");
  await page.getByText("Your roles let you read no key there.").waitFor();
  await visit(page, "?view=access&key=shared/a");
  await page.getByText("You can only read shared/a.").waitFor();
  await page.getByText("You are user0. Only the role root can see other users").waitFor();
  expect(await textsOf(page.locator("main h2"))).toEqual([
    "Access",
    "Can you write this key?",
    "Your user",
    "Your roles",
  ]);
  expect(await page.getByText("TLS is off").count()).toBe(0);
  await expectPresentable(page, "access-user");
}

test.skipIf(browserIsMissing !== null)(
  `Access and Changes work without users and TLS, at their limits, and without a quorum${leftOut(browserIsMissing)}`,
  () =>
    withCluster(async (cluster) => {
      const url = `http://${cluster.endpoint(1)}`;
      using client = connect({ endpoints: [url], timeoutMs: 60_000 });
      await withPage(`${url}/?view=access&key=a`, async (page) => {
        await page.getByText("Users are disabled: every client that can connect can read and write all keys").waitFor();
        await page.getByText("Every client that can connect can read and write a,").waitFor();
        await page.getByText("TLS is off").waitFor();
        await page.getByText("There are no join tokens.").waitFor();
        await expectPresentable(page, "access-open");
        await revertsInSpace(page, client, url);
        await revertsLargeValues(page, client);
        await skipsLeasesAndLocks(page, client);
        await revertsLargeRevision(page, client);
        await marksMissedRevisions(page, client);
        await reportsCompaction(page, client);
        const { revision } = await client.put("last", "1");
        await cluster.caughtUp();
        await Promise.all([cluster.kill(2), cluster.kill(3)]);
        await visit(page, "?view=changes");
        await page.getByText("Changes may be missing, and reverts are disabled: no leader is reachable.").waitFor();
        expect(await revertButton(page, revision).isDisabled()).toBe(true);
        await page.getByRole("button", { name: "Show diff of last" }).click();
        await page.getByRole("group", { name: "Diff" }).getByText("+1").waitFor();
        await page.getByRole("link", { name: "Access" }).click();
        await page.getByText("Listing and revoking need a quorum.").waitFor();
        await page.getByRole("region", { name: "Users" }).locator(".error").waitFor();
        await expectPresentable(page, "access-no-quorum");
      });
    }),
  600_000,
);

async function revertsInSpace(page: Page, client: Client, url: string): Promise<void> {
  await client.admin.createSpace({ name: "other" });
  using other = connect({ endpoints: [url], space: "other", timeoutMs: 60_000 });
  const [{ revision }] = await Promise.all([other.put("a", "1"), client.put("a", "1")]);
  await visit(page, "?view=changes&space=other");
  await page.getByText("no author recorded").waitFor();
  await page.getByText("No author is recorded while users are disabled").waitFor();
  await revertButton(page, revision).click();
  await page.getByText(`--until ${revision} --space other`).waitFor();
  await confirm(page, "Revert 1 key", "The revert deleted 1 key.");
  expect([await other.get("a"), (await client.get("a"))?.text]).toEqual([null, "1"]);
}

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
  await confirm(page, "Revert 1 key", "The revert kept 1 key, restored 1 key, skipped 4 keys.");
  expect(Buffer.compare((await client.get("large/5"))?.value ?? new Uint8Array(), values[5])).toBe(0);
}

async function skipsLeasesAndLocks(page: Page, client: Client): Promise<void> {
  const leases = await Promise.all(Array.from({ length: 50 }, () => client.lease.grant({ ttlMs: 600_000 })));
  await Promise.all(leases.map(({ id }, at) => client.put(`/leased/${at}`, "1", { lease: id })));
  await client.put("/proa/lock/job/1", "holder");
  const { revision } = await client.deleteRange({ prefix: "/" });
  await Promise.all(leases.filter((_, at) => at % 5 === 0).map(({ id }) => client.lease.revoke(id)));
  await client.put("/short", "1", { ttlMs: 1000 });
  await visit(page, "?view=changes&prefix=/");
  await page.getByRole("link", { name: "a lease expired" }).waitFor();
  await revertButton(page, revision).click();
  await page.getByText("/proa/lock/job/1 (it belongs to a lock)").waitFor();
  await confirm(page, "Revert 40 keys", "The revert restored 40 keys, skipped 11 keys.");
  expect((await client.get("/leased/49"))?.lease).toBe(leases[49].id);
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
  await page.getByText("The revert will restore 99,999 keys, skip 1 key.").waitFor({ timeout: revertTimeoutMs });
  await expectPresentable(page, "changes-large");
  await entry.getByRole("button", { name: "Show more keys", exact: true }).click();
  await until(async () => (await entry.getByRole("link", { name: "many/" }).count()) === 206);
  await confirm(page, "Revert 99,999 keys", "The revert restored 99,999 keys, skipped 1 key.");
  expect((await Array.fromAsync(client.scan({ prefix: "many/" }, { keysOnly: true }))).length).toBe(100_000);
}

/** An open diff holds the list, so the page falls behind by more than one page. */
async function marksMissedRevisions(page: Page, client: Client): Promise<void> {
  await client.put("busy", "first");
  await visit(page, "?view=changes&key=busy");
  await page.getByRole("button", { name: "Show diff of busy" }).click();
  await page.getByText("+first").waitFor();
  await inParallel(40, (at) => client.put("busy", String(at)));
  await page.getByRole("button", { name: "Show newer changes" }).click();
  await page.getByRole("button", { name: "Show the changes in between" }).click();
  await until(async () => (await page.locator("[data-revision]").count()) === 41);
  expect(await textsOf(page.locator(".gap"))).toEqual([]);
}

async function reportsCompaction(page: Page, client: Client): Promise<void> {
  const revision = await client.revision();
  await revertButton(page, revision).click();
  await page.getByRole("button", { name: "Revert 1 key" }).waitFor();
  await client.admin.compact(revision);
  await confirm(
    page,
    "Revert 1 key",
    /The values before revision [\d,]+ have been compacted. Nothing was changed. This revision can no longer/,
  );
  expect(await client.revision()).toBe(revision);
  await page.reload();
  await page.getByText(/The history up to revision [\d,]+ has been compacted/).waitFor();
}

const reason = browserIsMissing ?? obstacleToReleasedBuilds();

test.skipIf(reason !== null)(
  `Access and Changes explain what a node of version 0.4.0 lacks${leftOut(reason)}`,
  withHosts(async (host) => {
    await host.start(`${releasedBinary(release040)} node start --init --advertise ${host.at}`);
    await host.token();
    await withPage("about:blank", (page) =>
      withUi(page, host, { query: "?view=changes" }, async () => {
        await page.getByText("A member may be too old: this view needs a version newer than 0.4.0.").waitFor();
        await expectPresentable(page, "changes-old");
        await visit(page, "?view=access");
        await page.locator('[data-user="root"]').waitFor();
        await page.getByRole("region", { name: "Certificates" }).getByText("version cannot list them").waitFor();
      }),
    );
  }),
  120_000,
);

function revertButton(page: Page, revision: number): ReturnType<Page["locator"]> {
  return page.getByRole("button", { name: `Revert revision ${revision}…` });
}

async function confirm(page: Page, button: string, result: string | RegExp): Promise<void> {
  await page.getByRole("button", { name: button }).click({ timeout: revertTimeoutMs });
  await page.getByText(result).waitFor({ timeout: revertTimeoutMs });
}

async function inParallel(count: number, run: (at: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) await run(next++);
  };
  await Promise.all(Array.from({ length: 16 }, work));
}
