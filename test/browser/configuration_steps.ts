/** The steps that test how the dashboard shows a configuration: the values of a folder, the diffs and the undo of a revision, and locks. */
import { expect } from "bun:test";
import type { Locator } from "playwright-core";
import type { Client } from "../../src/mod.ts";
import { expectPresentable, type Page } from "./browser.ts";
import { button, openView, requestsDuring } from "./controls.ts";
import { confirm, revertButton } from "./reverts.ts";
import { textsOf, visit } from "./signed_in.ts";

const settings = {
  "db/host": "db1.internal",
  "db/password": "<b>first-secret</b>",
  "db/pool/size": "20",
  empty: "",
  features: '["search","checkout"]',
  log_level: "info",
  motd: "Welcome.\nMaintenance on Sunday.",
  retries: "3",
};

function valuesPanel(page: Page): Locator {
  return page.getByRole("group", { name: "Values of the folder" });
}

function readsValues(path: string): boolean {
  return /values=true|\/batch/.test(path) || (path.includes("/kv") && !path.includes("keys_only=true"));
}

/** The space `shop` must exist. */
export async function showsFolderValues(page: Page, root: Client): Promise<void> {
  const panel = valuesPanel(page);
  await root.apply("cfg/", new Map(Object.entries(settings)));
  await root.put("cfg/logo", Uint8Array.of(0xff, 0xd8, 0));
  await root.put("cfg/tls/bundle", "x".repeat(100_000));
  await root.put("cfg2/other", "other-secret");
  const requests = await requestsDuring(page, async () => {
    await visit(page, "?view=keys&prefix=cfg");
    await button(page, "Show values of cfg/").hover();
  });
  expect(requests.filter(readsValues)).toEqual([]);
  await button(page, "Show values of cfg/").click();
  await panel.getByText(/^10 keys at revision/).waitFor();
  expect(await textsOf(panel.locator("dl > div"))).toEqual([
    "db/host db1.internal",
    "db/password <b>first-secret</b>",
    "db/pool/size 20",
    "empty empty",
    'features ["search","checkout"]',
    "log_level info",
    "logo binary, 3 B",
    "motd Welcome. Maintenance on Sunday.",
    "retries 3",
    expect.stringMatching(/^tls\/bundle x{400} shortened from 9\d.* KiB$/),
  ]);
  expect(await page.content()).not.toContain("other-secret");

  await root.txn({ then: [{ put: "cfg/db/pool/size", value: "50" }, { delete: "cfg/retries" }] });
  await panel.getByText(/^9 keys at revision/).waitFor();
  expect(await textsOf(panel.locator(".new"))).toEqual(["db/pool/size changed 50"]);
  await expectPresentable(page, "keys-values");

  await button(page, "Show values of cfg2/").press("Enter");
  await panel.getByText("other-secret").waitFor();
  expect(await page.content()).not.toContain("first-secret");
  await hidesValuesAgain(page);
}

async function hidesValuesAgain(page: Page): Promise<void> {
  const panel = valuesPanel(page);
  const departures = [
    () => button(page, "Hide values").click(),
    () => panel.getByRole("link", { name: "db/host" }).click(),
    () => page.getByLabel("Find keys by prefix").fill("cf"),
    () => page.getByLabel("Space", { exact: true }).selectOption("shop"),
    () => openView(page, "Changes"),
  ];
  for (const [at, depart] of departures.entries()) {
    await button(page, "Show values of cfg/").click();
    await panel.getByText("first-secret").waitFor();
    await depart();
    await panel.waitFor({ state: "detached" });
    if (at >= 3) await page.goBack();
    await button(page, "Show values of cfg/").waitFor();
    expect([at, await panel.count(), (await page.content()).includes("first-secret")]).toEqual([at, 0, false]);
  }
}

export async function pagesFolderValues(page: Page, root: Client): Promise<void> {
  await root.apply("many/", new Map(Array.from({ length: 250 }, (_, at) => [`${at % 7}/${at}`, String(at)])));
  await visit(page, "?view=keys&prefix=many/");
  await button(page, "Show values of many/").click();
  await page.getByText("The first 200 keys at revision").waitFor();
  await button(page, "Show more values").click();
  await valuesPanel(page)
    .getByText(/^250 keys at revision/)
    .waitFor();
}

/** The user may read `shared/a` and `/proa/lock/job/1`, but not `secret/a`. */
export async function showsReadableValues(page: Page): Promise<void> {
  await visit(page, "?view=keys");
  await button(page, "Show values of all keys").click();
  await valuesPanel(page).getByText("2 keys that you may read").waitFor();
  expect(await textsOf(valuesPanel(page).locator("dl > div"))).toEqual(["/proa/lock/job/1 1", "shared/a 1"]);
}

export async function showsAllDiffs(page: Page, root: Client): Promise<void> {
  await root.apply("diffs/", new Map(Object.entries(settings)));
  const changed = Object.entries({ ...settings, timeout: "5s" })
    .filter(([key]) => key !== "retries")
    .map(([key, value]) => [key, `${value}2`] as const);
  const { revision } = await root.apply("diffs/", new Map(changed));
  const entry = page.locator(`[data-revision="${revision}"]`);
  const requests = await requestsDuring(page, async () => {
    await visit(page, "?view=changes&prefix=diffs/");
    await entry.getByText("9 keys").waitFor();
  });
  expect(requests.filter(readsValues)).toEqual([]);
  await button(page, `Show all diffs of revision ${revision}`).click();
  await entry.getByText("+5s2").waitFor();
  const rows = await textsOf(entry.getByRole("listitem"));
  expect(rows).toHaveLength(9);
  expect(rows).toContain("changed diffs/db/password -<b>first-secret</b> +<b>first-secret</b>2");
  expect(rows).toContain("deleted diffs/retries -3");
  expect(rows).toContain("added diffs/timeout +5s2");
  await expectPresentable(page, "changes-diffs");
  await button(page, `Hide all diffs of revision ${revision}`).click();
  await button(page, "Show diff of diffs/db/host").waitFor();
  expect(await page.content()).not.toContain("first-secret");
}

export async function hidesLockTraffic(page: Page, root: Client): Promise<void> {
  const newest = page.locator("[data-revision]").first();
  await Promise.all(Array.from({ length: 30 }, (_, at) => root.put("older", String(at))));
  const { id: lease } = await root.lease.grant({ ttlMs: 600_000, id: 0x1234_5678_9abc });
  const etcdLock = `jobs/${lease.toString(16)}`;
  await root.put(etcdLock, "", { lease });
  const { revision } = await root.put("real", "1");
  // More than twenty pages of the usual size.
  await Promise.all(Array.from({ length: 600 }, (_, at) => root.put(`/proa/lock/busy/${at % 3}`, "")));
  await root.lease.revoke(lease);
  await (await root.lock("nightly")).release();
  const last = await root.revision();
  await visit(page, "?view=changes");
  expect(await newest.getAttribute("data-revision")).toBe(String(revision));
  expect(await page.locator("[data-revision]").count()).toBe(25);
  expect(await page.getByRole("link", { name: /^jobs\/|\/proa\/lock\/(busy|nightly)/ }).count()).toBe(0);
  const shown = await page.locator("[data-revision]").last().getAttribute("data-revision");
  await button(page, "Show older changes").click();
  expect(await page.locator("[data-revision]").nth(25).getAttribute("data-revision")).toBe(String(Number(shown) - 1));

  await page.getByLabel("Show lock traffic").check();
  await page.locator(`[data-revision="${last - 2}"]`, { hasText: etcdLock }).waitFor();
  expect(page.url()).toEndWith("?view=changes&locks=show");
  expect(await page.getByRole("button", { name: /^Revert/ }).count()).toBe(0);
  const { revision: next } = await root.put("real", "2");
  await revertButton(page, next).waitFor();
  await expectPresentable(page, "changes-locks");

  await visit(page, "?view=changes&prefix=/proa/lock/nightly/");
  expect(await newest.getAttribute("data-revision")).toBe(String(last));
}

export async function revertsAllOrNothing(page: Page, root: Client): Promise<void> {
  const deploy = (value: string) => root.apply("atomic/", new Map(["a", "b", "c"].map((key) => [key, value])));
  const values = async (): Promise<string> =>
    (await root.range({ prefix: "atomic/" })).items.map(({ text }) => text).join(" ");
  await deploy("1");
  const { revision } = await deploy("2");
  await visit(page, "?view=changes&prefix=atomic/");
  await revertButton(page, revision).click();
  await button(page, "Revert 3 keys").waitFor();
  await root.put("atomic/b", "hotfix");
  await confirm(page, "Revert 3 keys", "Nothing was changed: a key has changed since the preview.");
  await page.getByText("atomic/b (it has been changed since)").waitFor();
  expect([await button(page, "Revert 2 keys").count(), await values()]).toEqual([0, "2 hotfix 2"]);

  await root.put("atomic/b", "1");
  await button(page, "Cancel").click();
  await revertButton(page, revision).click();
  await confirm(page, "Revert 2 keys", "The revert kept 1 key, restored 2 keys.");
  expect(await values()).toBe("1 1 1");
}
