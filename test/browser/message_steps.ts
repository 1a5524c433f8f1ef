/** The steps that test the messages of revisions: the field of each write, and the places that show a message. */
import { expect } from "bun:test";
import type { Client } from "../../src/mod.ts";
import type { LocalHost } from "../e2e/host.ts";
import { expectPresentable, type Page } from "./browser.ts";
import { button, requestsDuring } from "./controls.ts";
import { confirm, revertButton } from "./reverts.ts";
import { textsOf, visit } from "./signed_in.ts";

function fillMessage(page: Page, message: string): Promise<void> {
  return page.getByLabel("Message (optional)").fill(message);
}

export async function writesMessages(page: Page, root: Client): Promise<void> {
  const editor = page.getByRole("textbox", { name: "Value" });
  await visit(page, "?view=keys&prefix=note");
  await button(page, "Put a key").click();
  await page.getByLabel("Key", { exact: true }).fill("note");
  await editor.fill("1");
  await fillMessage(page, "é".repeat(257));
  await button(page, "Put").click();
  await page.locator("[name=message]:invalid:focus").waitFor();
  await fillMessage(page, "a+b & 100% é");
  await button(page, "Put").click();

  await button(page, "Edit").click();
  await fillMessage(page, "mine");
  await root.put("note", "2", { message: "theirs" });
  await button(page, "Save").click();
  await page.locator(".last-write", { hasText: /^Last written by root \(revision \d+, [\d:]+\) theirs$/ }).waitFor();
  await expectPresentable(page, "keys-conflict");
  await page.getByLabel("only if still at revision").uncheck();
  await button(page, "Save").click();
  await page.getByText("version 3,").waitFor();

  await button(page, "Delete").click();
  await page.locator(".confirmation:focus").waitFor();
  await fillMessage(page, "unused");
  await expectPresentable(page, "keys-delete");
  await button(page, "Delete the key").click();
  await button(page, "Undo delete").waitFor();
  await fillMessage(page, "used after all");
  await button(page, "Undo delete").click();

  await button(page, "Edit").click();
  await fillMessage(page, "  ");
  const requests = await requestsDuring(page, async () => {
    await button(page, "Save").click();
    await page.locator(".history li").nth(5).waitFor();
  });
  expect(requests.filter((path) => path.includes("message"))).toEqual([]);
  const messages = await textsOf(page.locator(".history .message"));
  expect(messages).toEqual(["used after all", "unused", "mine", "theirs", "a+b & 100% é"]);
}

export async function showsMessagesAsText(page: Page, root: Client): Promise<void> {
  const cases = [
    ["<img src=x> <b>bold</b>", "<img src=x> <b>bold</b>"],
    ["a\u202eb\u2069\x1b[2J\0", "a\\xE2\\x80\\xAEb\\xE2\\x81\\xA9\\x1B[2J\\x00"],
    ["fix\r\n\nRevision 7\nby ada\n", "fix ↵ ↵ Revision 7 ↵ by ada"],
    ["W".repeat(512), "W".repeat(512)],
    ["תיקון 1", "תיקון 1"],
  ] as const;
  for (const [message] of cases) await root.put("text/a", "1", { message });
  const { revision } = await root.apply("text/", new Map([["a", "2"]]), {
    message: "4f2a9c1 Raise the pool",
    failOnHotfix: false,
  });
  const expected = ["4f2a9c1 Raise the pool", ...cases.map(([, shown]) => shown).toReversed()];
  for (const view of ["changes", "keys"]) {
    await visit(page, `?view=${view}&key=text/a`);
    await page.locator(".message").first().waitFor();
    expect(await textsOf(page.locator(".message"))).toEqual(expected);
    expect(await page.locator(".message :not(bdi)").count()).toBe(0);
    expect(await textsOf(page.locator("li:has(.deployment)"))).toEqual([expect.stringContaining(String(revision))]);
    await expectPresentable(page, `${view}-messages`);
  }
}

export async function revertsWithMessage(page: Page, root: Client, host: LocalHost): Promise<void> {
  const deploy = (value: string) =>
    root.apply("undo/", new Map(["a", "b", "c"].map((key) => [key, value])), { failOnHotfix: false });
  const message = "-it's  $(bad) `x` --space other";
  const newestMessage = async (): Promise<unknown> => {
    await page.locator(`[data-revision="${await root.revision()}"] .content .message`).waitFor();
    return page.locator(".content .message").first().textContent();
  };
  await deploy("1");
  const { revision } = await deploy("2");
  await root.put("undo/b", "3", { message: "incident 42" });
  await visit(page, "?view=changes&prefix=undo/");
  await revertButton(page, revision).click();
  await page.locator('[data-outcome="conflict"]', { hasText: /undo\/b.*by root.*incident 42/ }).waitFor();
  await fillMessage(page, message);
  await page.getByLabel("all or nothing").uncheck();
  await expectPresentable(page, "changes-revert");
  await confirm(page, "Revert 2 keys", "The revert restored 2 keys, skipped 1 key.");
  expect(await newestMessage()).toBe(message);

  await revertButton(page, await root.revision()).click();
  await button(page, "Revert 2 keys").waitFor();
  await fillMessage(page, `${message}!`);
  await host.ok(await page.getByText(/proa kv revert .*--message/).innerText());
  await button(page, "Cancel").click();
  expect([await newestMessage(), (await root.get("undo/a"))?.text]).toEqual([`${message}!`, "2"]);
}
