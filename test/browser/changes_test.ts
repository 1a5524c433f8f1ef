/** The views Access and Changes in a real browser: for a limited user, without users, and without a quorum. */
import { expect, test } from "bun:test";
import { type Client, connect } from "../../src/mod.ts";
import { withCluster } from "../cluster/process_cluster.ts";
import { withHosts } from "../e2e/host.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { leftOut } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { browserIsMissing, expectPresentable, type Page, withPage } from "./browser.ts";
import { showsReadableValues } from "./configuration_steps.ts";
import { offersNoForbiddenEdit } from "./key_view_steps.ts";
import { confirm, revertButton } from "./reverts.ts";
import { searchesReadableKeys } from "./search_steps.ts";
import { clientOf, textsOf, visit, withUi } from "./signed_in.ts";

test.skipIf(browserIsMissing !== null)(
  `Access and Changes show a user only what the roles allow${leftOut(browserIsMissing)}`,
  withHosts(async (host) => {
    await host.start(`proa node start --init --advertise ${host.at}`);
    await host.token();
    using root = clientOf(host);
    await root.admin.createSpace({ name: "other" });
    const rights = [
      { access: "readwrite", prefix: "/proa/lock/job/" },
      { access: "read", prefix: "shared/" },
      { access: "write", prefix: "team/", space: "other" },
    ];
    await root.admin.addRole({ name: "team", rights });
    await root.admin.addUser({ name: "user0", password: "pw", roles: ["team"] });
    for (const key of ["/proa/lock/job/1", "secret/a"]) await root.put(key, "1");
    const { revision } = await root.put("shared/a", "1");
    await withPage("about:blank", (page) =>
      withUi(page, host, { query: "?view=changes", flags: "--user user0" }, () => limitsUser(page, revision)),
    );
  }),
);

async function limitsUser(page: Page, revision: number): Promise<void> {
  await page.getByText("You may not read all keys in space default. You may read:").waitFor();
  expect(await textsOf(page.locator(".forbidden li"))).toEqual(["prefix shared/", "prefix /proa/lock/job/"]);
  if (runsAllSetups) await expectPresentable(page, "changes-forbidden");
  await page.getByRole("link", { name: "prefix shared/" }).click();
  await revertButton(page, revision).click();
  await page.getByText("You cannot revert this revision: you may not write shared/a.").waitFor();
  expect(await page.getByRole("button", { name: "Revert 1 key" }).count()).toBe(0);
  await offersNoForbiddenEdit(page);
  await searchesReadableKeys(page);
  await showsReadableValues(page);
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
  if (runsAllSetups) await expectPresentable(page, "access-user");
}

test.skipIf(browserIsMissing !== null)(
  `Access and Changes work without users and TLS, and without a quorum${leftOut(browserIsMissing)}`,
  () =>
    withCluster(async (cluster) => {
      const url = `http://${cluster.endpoint(1)}`;
      using client = connect({ endpoints: [url], timeoutMs: 60_000 });
      await withPage(`${url}/?view=access&key=a`, async (page) => {
        await page.getByText("Users are disabled: every client that can connect can read and write all keys").waitFor();
        await page.getByText("Every client that can connect can read and write a,").waitFor();
        await page.getByText("TLS is off").waitFor();
        await page.getByText("There are no join tokens.").waitFor();
        if (runsAllSetups) await expectPresentable(page, "access-open");
        await revertsInSpace(page, client, url);
        await revertsApplyAtOnce(page, client);
        await skipsLeasesAndLocks(page, client);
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
        if (runsAllSetups) await expectPresentable(page, "access-no-quorum");
      });
    }),
);

async function revertsInSpace(page: Page, client: Client, url: string): Promise<void> {
  await client.admin.createSpace({ name: "other" });
  using other = connect({ endpoints: [url], space: "other", timeoutMs: 60_000 });
  const [{ revision }] = await Promise.all([other.put("a", "1"), client.put("a", "1")]);
  await visit(page, "?view=changes&space=other");
  await page.getByText("no author recorded").waitFor();
  await page.getByText("No author is recorded while users are disabled.").waitFor();
  await revertButton(page, revision).click();
  await page.getByText(`--until ${revision} --space other`).waitFor();
  await confirm(page, "Revert 1 key", "The revert deleted 1 key.");
  expect([await other.get("a"), (await client.get("a"))?.text]).toEqual([null, "1"]);
}

async function revertsApplyAtOnce(page: Page, client: Client): Promise<void> {
  const valuesOf = (value: string) => new Map(Array.from({ length: 300 }, (_, at) => [`${at}`, value.repeat(2000)]));
  await client.apply("deployed/", valuesOf("old"));
  const { revision } = await client.apply("deployed/", valuesOf("new"));
  await visit(page, "?view=changes&prefix=deployed/");
  await revertButton(page, revision).click();
  await page.getByLabel("all or nothing").uncheck();
  await client.put("deployed/7", "hotfix");
  await confirm(page, "Revert 300 keys", "The revert restored 299 keys, skipped 1 key.");
  const { changed, revision: last } = await client.apply("deployed/", valuesOf("old"), {
    dryRun: true,
    failOnHotfix: false,
  });
  expect([changed, last]).toEqual([["7"], revision + 2]);

  // A node of 0.5.0, or one with little memory, refuses the request.
  await page.route(/large=true/, (route) => route.continue({ url: route.request().url().replace("large=true", "") }));
  await visit(page, "?view=changes&prefix=deployed/");
  await revertButton(page, last).click();
  await page.getByRole("button", { name: "Revert 299 keys" }).click();
  await page.getByText("The revert is too large for one revision. To revert in parts").waitFor();
  await page.getByLabel("all or nothing").uncheck();
  expect(await client.revision()).toBe(last);
  await confirm(page, "Revert 299 keys", "The revert restored 299 keys.");
  await page.getByText(`It took ${(await client.revision()) - last} revisions`).waitFor();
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
  expect(await revertButton(page, await client.revision()).count()).toBe(0);
  await revertButton(page, revision).click();
  await page.getByText("/proa/lock/job/1 (it belongs to a lock)").waitFor();
  const before = await client.revision();
  await confirm(page, "Revert 40 keys", "The revert restored 40 keys, skipped 11 keys.");
  expect(await client.revision()).toBe(before + 1);
  expect((await client.get("/leased/49"))?.lease).toBe(leases[49].id);
}

/** An open diff holds the list, so the page falls behind by more than one page. */
async function marksMissedRevisions(page: Page, client: Client): Promise<void> {
  await client.put("busy", "first");
  await visit(page, "?view=changes&key=busy");
  await page.getByRole("button", { name: "Show diff of busy" }).click();
  await page.getByText("+first").waitFor();
  await Promise.all(Array.from({ length: 40 }, (_, at) => client.put("busy", String(at))));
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
