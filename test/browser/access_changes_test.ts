/** The views Access, Changes and Keys in a real browser, on one node with users, through `proa ui`. */
import { expect, test } from "bun:test";
import type { Client } from "../../src/mod.ts";
import { type LocalHost, withHosts } from "../e2e/host.ts";
import { leftOut } from "../helpers/tools.ts";
import { browserIsMissing, expectPresentable, type Page, withPage } from "./browser.ts";
import {
  confirmsInvalidJson,
  formatsJsonOnRequest,
  keepsTypes,
  omitsPrefixFromRows,
  listsLocksLast,
} from "./key_view_steps.ts";
import { searchesKeys } from "./search_steps.ts";
import { clientOf, textsOf, visit, withUi } from "./signed_in.ts";

test.skipIf(browserIsMissing !== null)(
  `the dashboard shows access and changes, reverts a revision, and edits keys${leftOut(browserIsMissing)}`,
  withHosts(async (host) => {
    await host.start(`proa node start --init --advertise ${host.at}`);
    const token = await host.token();
    using root = clientOf(host);
    await addUsers(root);
    await host.ok("proa context export --for ada > ada.json && proa context export --for eve --days 5 > eve.json");
    using ada = clientOf(host, { credentials: { user: "ada", password: "pw" } });
    await withPage("about:blank", async (page) => {
      await withUi(page, host, { query: "?view=access" }, async () => {
        await listsAccess(page, token);
        await namesWriters(page, root);
        await revokesAfterConfirmation(page, root);
        const revision = await listsChanges(page, { root, ada });
        await revertsAfterPreview(page, root, revision);
        await filtersChanges(page, root, host);
        await confirmsInvalidJson(page, root);
        await formatsJsonOnRequest(page, root);
        await keepsTypes(page, root);
        await omitsPrefixFromRows(page, root);
        await listsLocksLast(page, root);
        await host.ok("proa space create shop");
        await searchesKeys(page, root, host);
      });
      await namesItsTarget(page, root, host);
      await host.ok("proa context use shown");
      await withUi(page, host, { query: "?view=access" }, () => namesHoldersOfOldCa(page, host));
    });
  }),
);

async function addUsers({ admin }: Client): Promise<void> {
  await admin.addRole({
    name: "app",
    rights: [
      { access: "readwrite", prefix: "app/" },
      { access: "read", key: "motd" },
    ],
  });
  await admin.addRole({ name: "<i>audit</i>", rights: [{ access: "read", start: "a", end: "m" }] });
  await admin.addUser({ name: "ada", password: "pw", roles: ["app"] });
  await admin.addUser({ name: "<b>bob</b>", password: null, roles: ["<i>audit</i>"] });
  await admin.addUser({ name: "eve", password: null });
}

async function listsAccess(page: Page, token: string): Promise<void> {
  const rowsOf = (name: string) => textsOf(page.getByRole("region", { name, exact: true }).locator("tbody tr"));
  await page.locator("[data-token]").waitFor();
  await page.locator("[data-certificate]", { hasText: /^ada/ }).waitFor();
  expect(await rowsOf("Users")).toEqual([
    "<b>bob</b> <i>audit</i> no, certificate only",
    "ada app yes",
    "eve none no, certificate only",
    "root root no, certificate only",
  ]);
  expect(await rowsOf("Roles")).toEqual([
    "root read and write every key in every space administer the cluster 1",
    "<i>audit</i> read keys from a to before m 1",
    "app read and write prefix app/ read key motd 1",
  ]);
  expect(await rowsOf("Certificates")).toContainEqual(expect.stringMatching(/^ada [\dA-F]+ \d{4}-\S+ \S+ valid/));
  expect((await rowsOf("Certificates"))[0]).toMatch(/^eve .* expires in \d days not seen/);
  expect(await textsOf(page.locator("main .head .command"))).toEqual(
    ["auth status", "user ls", "role ls", "cert ls", "token ls"].map((words) => `proa ${words}`),
  );
  expect(await page.content()).not.toContain(token.slice(-32));
  expect(await page.getByText(/TLS is off|Users are disabled/).count()).toBe(0);
}

async function namesWriters(page: Page, root: Client): Promise<void> {
  const rowsOf = (name: string) => textsOf(page.getByRole("group", { name }).locator("tbody tr"));
  await page.getByLabel("Key", { exact: true }).fill("app/port");
  await page.keyboard.press("Enter");
  await page.getByText("2 users can write app/port, and 1 user can only read it.").waitFor();
  expect(page.url()).toEndWith("?view=access&key=app/port");
  expect(await rowsOf("Can write")).toEqual([
    "ada app: read and write prefix app/",
    "root root: read and write every key in every space",
  ]);
  expect(await rowsOf("Can only read")).toEqual(["<b>bob</b> <i>audit</i>: read keys from a to before m"]);
  await root.admin.changeUser("eve", { grant: ["app"] });
  await page.getByText("3 users can write app/port").waitFor();
}

async function revokesAfterConfirmation(page: Page, { admin }: Client): Promise<void> {
  const confirmation = page.getByRole("group", { name: "Confirm the revocation" });
  const [{ id }] = (await admin.joinTokens()).tokens;
  await page.getByRole("button", { name: `Revoke the join token ${id}` }).click();
  await confirmation.getByText(`Revoke the join token ${id}? This is permanent.`).waitFor();
  await expectPresentable(page, "access");
  expect((await admin.joinTokens()).tokens).toHaveLength(1);
  await confirmation.getByRole("button", { name: "Revoke permanently" }).click();
  await page.getByText("There are no join tokens.").waitFor();
  await page.getByRole("button", { name: /^Revoke the certificate \w+ of ada$/ }).click();
  await page
    .getByRole("group", { name: "Confirm the revocation" })
    .getByText(/of ada\? This is permanent/)
    .waitFor();
  await confirmation.getByRole("button", { name: "Revoke permanently" }).click();
  await page.locator("[data-certificate]", { hasText: /ada.*revoked/ }).waitFor();
  await page.getByText("The user ada still has a password").waitFor();
}

async function namesHoldersOfOldCa(page: Page, host: LocalHost): Promise<void> {
  const onLaptop = `XDG_CONFIG_HOME=${host.home}/holder proa`;
  await host.ok(`proa context export --for '<b>bob</b>' | ${onLaptop} context import - && ${onLaptop} whoami`);
  await host.ok("proa cert rotate --overlap 1h --yes");
  const row = page.locator("[data-certificate]", { hasText: /^<b>bob<\/b>/ });
  await row.getByText("holds old CA").waitFor();
  expect(await textsOf(row)).toEqual([expect.stringMatching(/ automatic \S+ \(old CA\)/)]);
  await expectPresentable(page, "rotation");
  await host.ok(`${onLaptop} whoami`);
  await row.getByText("valid").waitFor();
  expect(await row.textContent()).not.toContain("old CA");
}

/** Returns a revision that has changed several keys. */
async function listsChanges(page: Page, { root, ada }: Record<"root" | "ada", Client>): Promise<number> {
  const lease = await root.lease.grant({ ttlMs: 600_000 });
  const ended = await root.lease.grant({ ttlMs: 600_000 });
  const config = (port: number): string => `one\ntwo\nthree\nfour\nport: ${port}\npassword: <b>hunter2</b>\n`;
  await root.txn({
    then: [
      { put: "app/config", value: config(80), lease: lease.id },
      { put: "app/gone", value: "1", lease: ended.id },
      ...["app/later", "app/raced", "other"].map((put) => ({ put, value: "1" })),
    ],
  });
  const { revision } = await ada.txn({
    then: [
      { put: "app/<img src=x>", value: "1" },
      { put: "app/config", value: config(8080) },
      { delete: "app/gone" },
      ...["app/later", "app/raced", Buffer.from("app/\xff", "latin1")].map((put) => ({ put, value: "2" })),
    ],
  });
  await root.lease.revoke(ended.id);
  const valueRequests: string[] = [];
  page.on("request", (request) => /values=|\/batch|\/kv/.test(request.url()) && valueRequests.push(request.url()));
  await visit(page, "?view=changes&prefix=app/");
  const entry = page.locator(`[data-revision="${revision}"]`);
  await entry.getByText(/\d\d:\d\d:\d\d by ada/).waitFor();
  expect((await textsOf(entry.getByRole("listitem"))).toSorted()).toEqual(
    [
      ...["added app/<img src=x>", "added app/\\xFF", "changed app/config"],
      ...["changed app/later", "changed app/raced", "deleted app/gone"],
    ].map((text) => `${text} Show diff`),
  );
  const { revision: newest } = await root.put("app/later", "3");
  await page.locator(`[data-revision="${newest}"]`, { hasText: "by root" }).waitFor();
  expect(await revisionsOn(page)).toEqual([newest, revision, revision - 1]);
  expect(await page.getByRole("link", { name: "other" }).count()).toBe(0);
  expect(valueRequests).toEqual([]);
  await entry.getByRole("button", { name: "Show diff of app/config" }).click();
  expect((await entry.getByRole("group", { name: "Diff" }).textContent())?.split("\n")).toEqual([
    ...[`-(lease: ${lease.id})`, "+(lease: none)", "@ line 3", " three", " four"],
    ...["-port: 80", "+port: 8080", " password: <b>hunter2</b>", ""],
  ]);
  return revision;
}

async function revertsAfterPreview(page: Page, root: Client, revision: number): Promise<void> {
  const panel = page.getByRole("group", { name: `Revert of revision ${revision}` });
  const before = await root.revision();
  await page.getByRole("button", { name: `Revert revision ${revision}…` }).click();
  await panel.getByLabel("all or nothing").uncheck();
  await panel.getByText("The revert will restore 2 keys, delete 2 keys, skip 2 keys.").waitFor();
  await panel.getByText("Last written by root").waitFor();
  expect((await textsOf(panel.getByRole("listitem"))).toSorted()).toEqual([
    ...["delete app/<img src=x>", "delete app/\\xFF", "restore app/config", "restore app/raced"],
    "skip app/gone (its lease has ended)",
    expect.stringMatching(/^skip app\/later \(it has been changed since\) Last written by root \(revision \d+/),
  ]);
  await panel.getByText(`proa kv revert --prefix app/ --rev ${revision - 1} --until ${revision} --no-atomic`).waitFor();
  expect(await root.revision()).toBe(before);

  await root.put("app/raced", "3");
  await page.getByRole("button", { name: "Show newer changes" }).waitFor();
  expect((await revisionsOn(page))[0]).toBe(before); // the preview stays in place
  await expectPresentable(page, "changes");
  await panel.getByRole("button", { name: "Revert 4 keys" }).click();
  await panel.getByText("The revert restored 1 key, deleted 2 keys, skipped 3 keys.").waitFor();
  await panel.getByText("app/raced (it has been changed since)").waitFor();
  const { items } = await root.range({ prefix: "app/" });
  expect(items.map(({ keyText, text, lease }) => [keyText, /port: \d+|^\d/.exec(text)?.[0], lease > 0])).toEqual([
    ["app/config", "port: 80", true],
    ["app/later", "3", false],
    ["app/raced", "3", false],
  ]);
  await page.locator(`[data-revision="${await root.revision()}"]`).waitFor();
}

async function filtersChanges(page: Page, root: Client, host: LocalHost): Promise<void> {
  await page.getByLabel("Author").fill("ada");
  await page.keyboard.press("Enter");
  await page.getByText("There are no older changes.").waitFor();
  expect(page.url()).toEndWith("&author=ada");
  expect(await revisionsOn(page)).toHaveLength(1);

  const key = "it's $HOME";
  const revisions: number[] = [];
  for (let count = 0; count < 30; count++) revisions.unshift((await root.put(key, String(count))).revision);
  await root.put(`${key}/below`, "1");
  await visit(page, `?view=changes&key=${encodeURIComponent(key)}`);
  await page.getByRole("button", { name: "Show older changes" }).waitFor();
  expect(await revisionsOn(page)).toEqual(revisions.slice(0, 25));
  await page.getByRole("button", { name: "Show older changes" }).click();
  await page.getByText("There are no older changes.").waitFor();
  expect(await revisionsOn(page)).toEqual(revisions);
  await page.getByRole("button", { name: `Revert revision ${revisions[0]}…` }).click();
  await host.ok(await page.getByText("proa kv revert").innerText());
  expect((await root.get(key))?.text).toBe("28");
}

/** The current context selects another space, and has no credentials. */
async function namesItsTarget(page: Page, root: Client, host: LocalHost): Promise<void> {
  await host.ok("proa context export | proa context import - --name shown");
  await host.ok(`proa context add other --use -e ${host.service} --space shop`);
  await root.put("target", "old");
  const { revision } = await root.put("target", "new");
  await withUi(page, host, { query: "?view=changes&key=target", flags: "--context shown" }, async () => {
    await page.getByRole("button", { name: `Revert revision ${revision}…` }).click();
    await host.ok(await page.getByText(/proa kv revert .* --space default --context shown --cluster-id /).innerText());
  });
  expect((await root.get("target"))?.text).toBe("old");
}

async function revisionsOn(page: Page): Promise<number[]> {
  return page.evaluate("[...document.querySelectorAll('[data-revision]')].map((one) => Number(one.dataset.revision))");
}
