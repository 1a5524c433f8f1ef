/** The writes of the Keys and Changes views in a real browser, on a node in this process: guards, repeats and drafts. */
import { expect, test } from "bun:test";
import type { Locator } from "playwright-core";
import type { Client } from "../../src/mod.ts";
import { servePage } from "../../src/ui/serve.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { leftOut } from "../helpers/tools.ts";
import { browserIsMissing, expectPresentable, type Page, withPage } from "./browser.ts";
import { button, openView, requestsDuring, showValue } from "./controls.ts";
import { restoresDeployments } from "./deployment_steps.ts";
import { holdNextWrite, loseNextResponse, resendNextWrite } from "./lost_responses.ts";
import { confirm, revertButton } from "./reverts.ts";
import { textsOf, visit } from "./signed_in.ts";

type Step = (page: Page, client: Client) => Promise<void>;

function pageTest(title: string, steps: readonly Step[]): void {
  test.skipIf(browserIsMissing !== null)(`${title}${leftOut(browserIsMissing)}`, () =>
    withSingleNode({ page: servePage, hasFastPasswords: true }, ({ url, client }) =>
      withPage(`${url}/?view=keys`, async (page) => {
        for (const step of steps) await step(page, client);
      }),
    ),
  );
}

pageTest("a form keeps its draft, and replaces no unseen value", [
  keepsFirstDraft,
  refusesExistingName,
  keepsDraftOfEdit,
  guardsEachFormAnew,
  hidesUploadedFile,
]);
pageTest("a write takes effect once, and reports its progress and its error", [
  writesOnceForDoubleClick,
  repeatsLostWrites,
  reportsErrorOfClosedForm,
]);
pageTest("a revert covers its whole revision, and the list marks hotfixes", [
  restoresChangedKeyOnRequest,
  ignoresUndoneHotfix,
  marksHotfixes,
]);
pageTest("the changes mark deployments, and restore one", [restoresDeployments]);
pageTest("a draft survives the end of a session, and the next user sees nothing of that session", [changesUser]);

const editor = (page: Page): Locator => page.getByRole("textbox", { name: "Value" });
const row = (page: Page, key: string): Locator => page.locator(`[data-key="${key}"]`);
const alertOf = (page: Page, text: string): Locator => page.getByRole("alert").filter({ hasText: text });

async function edit(page: Page, key: string, text: string): Promise<void> {
  await row(page, key).click();
  await page.getByRole("heading", { name: key, exact: true }).waitFor();
  await button(page, "Edit").click();
  await editor(page).fill(text);
}

async function startPut(page: Page, key: string, text: string): Promise<void> {
  await button(page, "Put a key").click();
  await page.getByLabel("Key", { exact: true }).fill(key);
  await editor(page).fill(text);
}

async function keepsFirstDraft(page: Page, client: Client): Promise<void> {
  await page.getByLabel("Key", { exact: true }).fill("mine");
  await editor(page).fill("dra");
  await expectPresentable(page, "keys-empty");
  await client.put("theirs", "1");
  await row(page, "theirs").waitFor();
  await page.keyboard.type("ft");
  await button(page, "Put").click();
  await page.locator("pre", { hasText: "draft" }).waitFor();
}

async function refusesExistingName(page: Page, client: Client): Promise<void> {
  await startPut(page, "theirs", "2");
  await button(page, "Put").click();
  await alertOf(page, "Nothing was changed: the key already exists").waitFor();
  expect((await client.get("theirs"))?.text).toBe("1");
  await page.getByLabel("only if absent").uncheck();
  await button(page, "Put").click();
  await page.locator("pre", { hasText: "2" }).waitFor();
}

async function keepsDraftOfEdit(page: Page, client: Client): Promise<void> {
  await edit(page, "mine", "long work");
  await page.getByLabel("Message (optional)").fill("why");
  await client.put("mine", "colleague");
  await button(page, "Save").click();
  await alertOf(page, "another client modified the key").waitFor();
  const departures = [
    () => row(page, "mine").click(),
    async () => {
      await row(page, "theirs").click();
      await expectPresentable(page, "keys-draft");
      await button(page, "mine").click();
    },
    () => openView(page, "Changes").then(() => page.goBack()),
    () => startPut(page, "third", "3").then(() => row(page, "mine").click()),
    () =>
      button(page, "Show values of all keys")
        .click()
        .then(() => row(page, "mine").click()),
    () => client.delete("mine").then(() => row(page, "mine").waitFor({ state: "detached" })),
  ];
  for (const [at, depart] of departures.entries()) {
    await depart();
    const fields = [await editor(page).innerText(), await page.getByLabel("Message (optional)").inputValue()];
    expect([at, ...fields]).toEqual([at, "long work", "why"]);
  }
  const asksBeforeLeaving = `!dispatchEvent(new Event("beforeunload", { cancelable: true }))`;
  await button(page, "Cancel").click();
  expect(await page.evaluate(asksBeforeLeaving)).toBe(true);
  await button(page, "a new key").click();
  await button(page, "Put").click();
  await page.locator("pre", { hasText: "3" }).waitFor();
  expect(await page.evaluate(asksBeforeLeaving)).toBe(false);
}

async function guardsEachFormAnew(page: Page): Promise<void> {
  for (const [opener, key] of [
    ["Edit", "theirs"],
    ["Edit", "third"],
    ["Delete", "third"],
    ["Delete", "third"],
    ["Put a key", "third"],
    ["Edit", "theirs"],
  ]) {
    await row(page, key).click();
    await button(page, opener).click();
    const guard = page.getByLabel(/^only if/);
    expect([opener, await guard.isChecked()]).toEqual([opener, true]);
    await guard.uncheck();
    await button(page, "Cancel").click();
  }
}

async function hidesUploadedFile(page: Page, client: Client): Promise<void> {
  await startPut(page, "tls/key", "");
  await page.getByLabel("Encoding").selectOption("file");
  await page.locator("[type=file]").setInputFiles({ name: "a", mimeType: "text/plain", buffer: Buffer.from("s3cret") });
  await row(page, "third").click();
  await button(page, "a new key").click();
  await button(page, "Put").click();
  await page.getByRole("heading", { name: "tls/key" }).waitFor();
  await page.getByText("The value is hidden").waitFor();
  expect((await client.get("tls/key"))?.text).toBe("s3cret");
}

async function writesOnceForDoubleClick(page: Page, client: Client): Promise<void> {
  const writes: string[] = [];
  page.on("request", (request) => request.method() !== "GET" && writes.push(request.method()));
  const buttons = [
    [() => startPut(page, "a", "1"), "Put", "Saving…", "Edit"],
    [() => edit(page, "a", "2"), "Save", "Saving…", "Edit"],
    [() => button(page, "Delete").click(), "Delete the key", "Deleting…", "Undo delete"],
    [() => Promise.resolve(), "Undo delete", "Restoring…", "Edit"],
  ] as const;
  for (const [open, label, progress, next] of buttons) {
    await open();
    const held = await holdNextWrite(page);
    await button(page, label).dblclick();
    await button(page, progress).waitFor();
    await page.keyboard.press("Enter");
    await held.send();
    await button(page, next).waitFor();
    expect([label, await page.getByRole("alert").count()]).toEqual([label, 0]);
  }
  expect(writes).toEqual(["PUT", "PUT", "DELETE", "PUT"]);

  // A fast response puts another button under the second click.
  await button(page, "Delete").click();
  await button(page, "Delete the key").click();
  await button(page, "Undo delete").hover();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await button(page, "Undo delete").waitFor();
  expect([writes.length, await client.get("a")]).toEqual([5, null]);
}

async function repeatsLostWrites(page: Page, client: Client): Promise<void> {
  const lose = async (label: string): Promise<void> => {
    await loseNextResponse(page);
    await button(page, label).click();
    await alertOf(page, "may have been applied").waitFor();
  };
  const repeat = async (label: string, next: string): Promise<number> => {
    const before = await client.revision();
    await button(page, label).click();
    await button(page, next).waitFor();
    expect(await page.getByRole("alert").count()).toBe(0);
    return (await client.revision()) - before;
  };
  await startPut(page, "b", "1");
  await lose("Put");
  expect(await repeat("Put", "Edit")).toBe(0);
  await edit(page, "b", "2");
  await lose("Save");
  await expectPresentable(page, "keys-lost");
  expect(await repeat("Save", "Edit")).toBe(0);

  await edit(page, "b", "typo");
  await lose("Save");
  await editor(page).fill("3");
  expect([await repeat("Save", "Edit"), (await client.get("b"))?.text]).toEqual([1, "3"]);

  await edit(page, "b", "typo");
  await lose("Save");
  await editor(page).fill("4");
  await client.put("b", "colleague");
  await button(page, "Save").click();
  await alertOf(page, "another client modified the key").waitFor();
  await button(page, "Cancel").click();
  await page.locator("pre", { hasText: "colleague" }).waitFor();

  await button(page, "Delete").click();
  await lose("Delete the key");
  expect(await repeat("Delete the key", "Undo delete")).toBe(0);

  await openView(page, "Changes");
  await revertButton(page, await client.revision()).click();
  await lose("Revert 1 key");
  expect(await repeat("Revert 1 key", "Close")).toBe(0);
  await page.getByText("The revert restored 1 key.").waitFor();
}

async function reportsErrorOfClosedForm(page: Page): Promise<void> {
  await openView(page, "Keys");
  await row(page, "b").click();
  await button(page, "Delete").click();
  const held = await holdNextWrite(page);
  await button(page, "Delete the key").click();
  await openView(page, "Raft");
  await held.drop();
  await alertOf(page, "Delete of b: The node did not respond").waitFor();
  await expectPresentable(page, "late-error");
  await button(page, "Dismiss").click();
  expect(await page.getByRole("alert").count()).toBe(0);
}

async function signIn(page: Page, user: string): Promise<void> {
  await page.getByLabel("Name").fill(user);
  await page.getByLabel("Password").fill("pw");
  await button(page, "Sign in").click();
  await button(page, `Sign ${user} out`).waitFor();
}

async function changesUser(page: Page, client: Client): Promise<void> {
  await client.put("edited", "1");
  const { revision } = await client.put("shown", "stored secret");
  for (const name of ["ada", "bob"]) await client.admin.addUser({ name, password: "pw", roles: ["root"] });
  await client.admin.addUser({ name: "root", password: null, roles: ["root"] });
  await client.admin.setAuth(true);
  await signIn(page, "ada");
  await startPut(page, "new", "new secret");
  await edit(page, "edited", "edited secret");
  await button(page, "Sign ada out").click();
  await signIn(page, "ada");
  expect(await editor(page).innerText()).toBe("edited secret");

  // Each of these outlives its view: a late error, a running revert, and a revealed value.
  const held = await holdNextWrite(page);
  await button(page, "Save").click();
  await openView(page, "Changes");
  await held.drop();
  await alertOf(page, "The node did not respond").waitFor();
  await revertButton(page, revision).click();
  await holdNextWrite(page);
  const sent = page.waitForRequest((request) => request.method() !== "GET" && /\/(?:txn|kv\/)/.test(request.url()));
  await button(page, "Revert 1 key").click();
  await sent;
  await openView(page, "Keys");
  await row(page, "shown").click();
  await showValue(page, "stored secret");
  await button(page, "a new key").waitFor();

  await button(page, "Sign ada out").click();
  await signIn(page, "bob");
  await row(page, "edited").waitFor();
  expect(await textsOf(page.locator(".drafts, .late-errors, pre:has-text('secret')"))).toEqual([]);
  await page.getByText("The value is hidden").waitFor();
  await row(page, "edited").click();
  await button(page, "Edit").click();
  expect(await editor(page).innerText()).toBe("1");
  await openView(page, "Changes");
  await revertButton(page, revision).waitFor();
  expect(await page.getByLabel(`Revert of revision ${revision}`).count()).toBe(0);
}

function deploy(client: Client, prefix: string, version: number): ReturnType<Client["apply"]> {
  const names = ["db/host", "db/password", "workers"];
  return client.apply(prefix, new Map(names.map((name) => [name, `v${version}`])));
}

async function valuesOf(client: Client, prefix: string): Promise<string> {
  return (await client.range({ prefix })).items.map(({ text }) => text).join(" ");
}

async function restoresChangedKeyOnRequest(page: Page, client: Client): Promise<void> {
  const overwrite = "Revert, and restore the changed key too";
  await deploy(client, "app/", 1);
  const { revision } = await deploy(client, "app/", 2);
  await client.put("app/db/password", "hotfix", { message: "INC-7" });
  await visit(page, "?view=changes&prefix=app/db/");
  await revertButton(page, revision).click();
  await page.getByText("The revert is blocked: 1 key has changed since this revision.").waitFor();
  await page.locator(".last-write", { hasText: "INC-7" }).waitFor();
  await expectPresentable(page, "changes-blocked");
  await page.getByLabel("Message (optional)").press("Enter");

  await client.put("app/db/password", "unseen", { message: "INC-8" });
  await confirm(page, overwrite, "Nothing was changed: a key has changed since the preview.");
  await page.locator(".last-write", { hasText: "INC-8" }).waitFor();
  expect(await valuesOf(client, "app/")).toBe("v2 unseen v2");
  await confirm(page, overwrite, "The revert restored 3 keys.");
  expect([await valuesOf(client, "app/"), await client.revision()]).toEqual(["v1 v1 v1", revision + 3]);
}

async function ignoresUndoneHotfix(page: Page, client: Client): Promise<void> {
  await deploy(client, "shop/", 1);
  const { revision } = await deploy(client, "shop/", 2);
  const hotfix = await client.put("shop/db/password", "hotfix");
  await visit(page, "?view=changes&key=shop/db/password");
  await revertButton(page, hotfix.revision).click();
  await resendNextWrite(page);
  await confirm(page, "Revert 1 key", "The revert restored 1 key.");
  await revertButton(page, revision).click();
  await page.getByText(`proa kv revert --prefix shop/ --rev ${revision - 1} --until ${revision} `).waitFor();
  await confirm(page, "Revert 3 keys", "The revert restored 3 keys.");
  expect(await valuesOf(client, "shop/")).toBe("v1 v1 v1");
}

async function marksHotfixes(page: Page, client: Client): Promise<void> {
  await client.apply("nested/", { db: { host: "v1" } });
  await client.put("nested/workers", "16");
  await visit(page, "?view=keys&prefix=nested/");
  await row(page, "nested/workers").getByText("hotfix").waitFor();
  await deploy(client, "web/", 1);
  await client.put("web/workers", "16");
  await client.put("web/session", "1", { ttlMs: 600_000 });
  await client.put("webhook/url", "1");
  const requests = await requestsDuring(page, async () => {
    await visit(page, "?view=keys&prefix=web");
    await row(page, "web/workers").getByText("hotfix").waitFor();
  });
  expect(requests.filter((path) => path.includes("/history"))).toHaveLength(1);
  const rows = await textsOf(page.locator("[data-key]"));
  expect(rows).toEqual(["host", "password", expect.stringMatching(/^session /), "workers hotfix", "url"]);
  await client.put("web/db/pool", "5");
  await row(page, "web/db/pool").getByText("hotfix").waitFor();
  await expectPresentable(page, "keys-hotfixes");
  await client.put("web/cache/size", "1");
  await visit(page, "?view=keys&prefix=web/cache/");
  await row(page, "web/cache/size").getByText("hotfix").waitFor();
  await page.goBack();
  await row(page, "web/workers").getByText("hotfix").waitFor();
  await headingsKeepTheirWords(page);

  await client.apply(
    "web/",
    new Map([
      ["cache/size", "1"],
      ["db/pool", "5"],
      ["workers", "16"],
    ]),
    { failOnHotfix: true },
  );
  await page.locator(".hotfix").first().waitFor({ state: "detached" });
}

/** A phone with text at twice its size. */
async function headingsKeepTheirWords(page: Page): Promise<void> {
  await page.setViewportSize({ width: 320, height: 640 });
  const lineCounts = await page.evaluate(`[...document.querySelectorAll(".columns > span")].map((heading) => {
    heading.style.fontSize = "24px";
    const range = document.createRange();
    range.selectNode(heading.firstChild);
    return range.getClientRects().length;
  })`);
  expect(lineCounts).toEqual([1, 1]);
}
