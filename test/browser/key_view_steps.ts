/** The steps that test the editor and the tree of the Keys view on one node with users. */
import { expect } from "bun:test";
import type { Client } from "../../src/mod.ts";
import { expectPresentable, type Page } from "./browser.ts";
import { button } from "./controls.ts";
import { textsOf, visit } from "./signed_in.ts";

export async function confirmsInvalidJson(page: Page, root: Client): Promise<void> {
  const editor = page.getByRole("textbox", { name: "Value" });
  const confirmation = page.getByRole("group", { name: "Confirm invalid JSON" });
  await root.put("json/broken", '{"port":80}');
  await visit(page, "?key=json/broken");
  await button(page, "Edit").click();
  for (const text of ["", '{"port":80', "port"]) {
    await editor.press("Control+a");
    await (text === "" ? page.keyboard.press("Delete") : page.keyboard.insertText(text));
    await confirmation.waitFor({ state: "detached" });
    await editor.press("Control+Enter");
    await confirmation.and(page.locator(":focus")).waitFor();
  }
  await editor.press("Control+Enter"); // a repeated keystroke is no confirmation
  await expectPresentable(page, "keys-invalid-json");
  expect((await root.get("json/broken"))?.text).toBe('{"port":80}');
  await button(page, "Save anyway").click();
  await page.locator("pre", { hasText: /^port$/ }).waitFor();

  await button(page, "Put a key").click();
  await page.getByLabel("Key", { exact: true }).fill("json/new.json");
  await editor.fill("port");
  await button(page, "Put").click();
  await confirmation.waitFor();
}

export async function keepsTypes(page: Page, root: Client): Promise<void> {
  const editor = page.getByRole("textbox", { name: "Value" });
  const save = async (text: string): Promise<void> => {
    await editor.press("Control+a");
    await page.keyboard.insertText(text);
    await button(page, "Save").click();
  };
  await root.apply("typed/", { workers: 4, user: null });
  await visit(page, "?key=typed/workers");
  await button(page, "Edit").click();
  await save("many");
  await page
    .getByRole("alert")
    .getByText(/recorded the type number.*to change the type, apply a file/)
    .waitFor();
  await expectPresentable(page, "keys-wrong-type");
  await save("16");
  await page.locator("pre", { hasText: /^16$/ }).waitFor();

  const before = { workers: 16, user: null };
  for (const [values, count] of [
    [{ workers: "16", extra: null }, "3 keys"],
    [{ workers: 16 }, "1 key"],
  ] as const) {
    const { revision } = await root.apply("typed/", values);
    await visit(page, "?view=changes&prefix=typed/");
    await page.getByRole("button", { name: `Revert revision ${revision}…` }).click();
    await button(page, `Revert ${count}`).click();
    await page.getByText("The revert restored").waitFor();
    expect(await root.apply("typed/", before, { dryRun: true })).toMatchObject({ added: [], changed: [], deleted: [] });
  }
}

export async function formatsJsonOnRequest(page: Page, root: Client): Promise<void> {
  const stored = '{"id":12345678901234567890,"rates":[1.0,1E3]}';
  const formatted = '{\n  "id": 12345678901234567890,\n  "rates": [\n    1.0,\n    1E3\n  ]\n}';
  const saved = async (version: number): Promise<string | undefined> => {
    await button(page, "Save").click();
    await page.getByText(`version ${version},`).waitFor();
    return (await root.get("json/compact"))?.text;
  };
  await root.put("json/compact", stored);
  await visit(page, "?key=json/compact");
  await button(page, "Show").click();
  expect(await page.locator("pre").textContent()).toBe(formatted);
  await button(page, "Show as stored").click();
  await page.getByText(stored).waitFor();
  await button(page, "Edit").click();
  expect(await saved(2)).toBe(stored);
  await button(page, "Edit").click();
  await button(page, "Format").click();
  await page.locator(".cm-line", { hasText: /^ {4}1E3$/ }).waitFor();
  expect(await saved(3)).toBe(formatted);
}

export async function omitsPrefixFromRows(page: Page, root: Client): Promise<void> {
  await root.txn({ then: ["shop/eu/db/url", "shop/eu/debug"].map((put) => ({ put, value: "1" })) });
  await visit(page, "?view=keys&prefix=shop/eu/d");
  await page.getByText("2 keys at revision").waitFor();
  expect(await textsOf(page.locator(".tree .mono"))).toEqual(["shop/eu/", "▾ db/", "url", "debug"]);
}

export async function listsLocksLast(page: Page, root: Client): Promise<void> {
  const locks = ["a", "b", "c", "d"].map((name) => ({ access: "readwrite", prefix: `/proa/lock/${name}/` }) as const);
  await root.admin.addRole({ name: "shop", rights: [...locks, { access: "read", prefix: "shop/" }] });
  await visit(page, "?view=access");
  expect(await page.locator('[data-role="shop"] p').first().innerText()).toBe("read prefix shop/");
  await root.txn({ then: ["/proa/lock/a/1", "/web", "zone"].map((put) => ({ put, value: "1" })) });
  await visit(page, "?view=keys");
  await page.getByText(/keys at revision/).waitFor();
  await page.getByRole("tree").press("End");
  await page.getByRole("treeitem", { name: "proa/" }).waitFor();
  expect((await textsOf(page.locator(".rows .mono"))).slice(-4)).toEqual(["zone", "▾ /", "web", "▸ proa/"]);
}

/** The user may read `shared/a`, but not write it. */
export async function offersNoForbiddenEdit(page: Page): Promise<void> {
  await visit(page, "?key=shared/a");
  await page.getByText("You can only read this key.").waitFor();
  expect(await page.getByRole("button", { name: /^(Edit|Delete)$/ }).count()).toBe(0);
  await visit(page, "?key=/proa/lock/job/1");
  await button(page, "Edit").waitFor();
}
