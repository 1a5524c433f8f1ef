/** The steps that test the editor and the tree of the Keys view on one node with users. */
import { expect } from "bun:test";
import type { Client } from "../../src/mod.ts";
import { expectPresentable, type Page } from "./browser.ts";
import { button } from "./controls.ts";
import { visit } from "./signed_in.ts";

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
