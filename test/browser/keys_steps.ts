/** The steps that test the Keys view on a running demo. */
import { expect } from "bun:test";
import { connect } from "../../src/mod.ts";
import type { LocalDemo } from "../e2e/local_demo.ts";
import { expectAccessible, expectPresentable, type Page } from "./browser.ts";
import { button, focusFollowsForms, requestsDuring, showValue } from "./controls.ts";

/** Ends with the key `from/shell` selected. */
export async function valuesAreHidden(page: Page, demo: LocalDemo): Promise<void> {
  const requests = await requestsDuring(page, async () => {
    for (const value of ["old-secret", "new-secret"]) await demo.proa(`kv put from/shell ${value}`);
    await page.getByText("1 key at revision").waitFor();
    await page.locator('[data-key="from/shell"]').hover();
  });
  expect(
    requests.filter(
      (path) =>
        !/^\/v1\/(nodes|demo|auth|spaces|deployments\?.*|kv\?.*keys_only=true.*|history\?(?!.*values).*start=.*)$/.test(
          path,
        ),
    ),
  ).toEqual([]);
  await page.locator('[data-key="from/shell"]').click();
  await page.locator(".history li", { hasText: "changed, no author recorded" }).waitFor();
  const secrets = async (): Promise<readonly string[]> =>
    (await page.locator("main").innerHTML()).match(/\w+-secret/g) ?? [];
  expect(await secrets()).toEqual([]);
  await showValue(page, "new-secret");
  expect(await secrets()).toEqual(["new-secret"]);
  await button(page, "Show values").click();
  await page.locator(".history").getByText("old-secret").waitFor();

  await page.getByRole("link", { name: "Changes in from/" }).click();
  expect(new URL(page.url()).search).toBe("?view=changes&prefix=from/");
  await page.goBack();
  await page.getByText("The value is hidden").waitFor();
  expect(await secrets()).toEqual([]);
}

/** Keys and values appear as text, and an edit of a key that has changed meanwhile is rejected. */
export async function keysAreEdited(page: Page, demo: LocalDemo): Promise<void> {
  await focusFollowsForms(page, [
    ["Edit", "Value", "Cancel"],
    ["Put a key", "key", "Cancel"],
  ]);
  const markup = "<img src=x onerror=document.title='run'>";
  await button(page, "Put a key").click();
  await page.getByLabel("Key", { exact: true }).fill(markup);
  await page.getByRole("textbox", { name: "Value" }).fill("<b>bold</b>");
  await button(page, "Put").click();
  await page.locator("pre", { hasText: "<b>bold</b>" }).waitFor();
  expect(await page.locator("h3", { hasText: markup }).count()).toBe(1);
  expect(await page.locator("img, pre b").count()).toBe(0);
  expect(await page.title()).not.toBe("run");

  await page.locator('[data-key="from/shell"]').click();
  await page.getByText("The value is hidden").waitFor();
  await button(page, "Edit").click();
  await page.getByRole("textbox", { name: "Value" }).fill("mine");
  await demo.proa("kv put from/shell theirs");
  await button(page, "Save").click();
  await page.getByText("Nothing was changed").waitFor();
  await expectAccessible(page);
  expect((await demo.proa("kv get from/shell")).stdout).toBe("theirs");
  await button(page, "Cancel").click();
}

/** The first page of leases does not hold the lease of the key `late`, and a folder is larger than a page of keys. */
export async function largeFolderIsCounted(page: Page): Promise<void> {
  const { origin, hash } = new URL(page.url());
  using client = connect({ endpoints: [origin], timeoutMs: 30_000 });
  await Promise.all(Array.from({ length: 2000 }, (_, at) => client.put(`filler/${at}`, "", { ttlMs: 3_600_000 })));
  await client.put("late", "", { ttlMs: 3_600_000 });
  await page.goto(`${origin}/?key=late${hash}`); // a key that changes on an open page is marked instead
  await page.locator('[data-key="late"][aria-selected="true"]', { hasText: / left/ }).waitFor();
  await page.getByRole("treeitem", { name: "filler/ 2,000 keys" }).waitFor();
  await page.getByText("2,003 keys at revision").waitFor();
  await page.getByLabel("Find keys by prefix").fill("filler/1");
  await page.getByText("1,111 keys at revision").waitFor();
  expect(new URL(page.url()).search).toBe("?view=keys&key=late&prefix=filler/1");

  await button(page, "Delete").click();
  await page.locator(".confirmation:focus", { hasText: /Delete late\?.*history retains.*permanent/ }).waitFor();
  await expectPresentable(page, "keys");
  const rowAtBottom = `document.elementFromPoint(100, innerHeight - 40).closest("[data-key]") !== null`;
  expect(await page.evaluate(rowAtBottom)).toBe(true);
  expect(await page.evaluate("document.documentElement.scrollHeight - innerHeight")).toBe(0);
  expect(await client.get("late")).not.toBeNull();
  await button(page, "Delete the key").click();
  await button(page, "Undo delete").waitFor();
  expect(await client.get("late")).toBeNull();

  // A node of version 0.4 rejects the parameter.
  await page.route(/count=true/, (route) =>
    route.fulfill({ status: 400, json: { error: { code: "INVALID_REQUEST" } } }),
  );
  await page.getByLabel("Find keys by prefix").fill("fil");
  await page.getByRole("treeitem", { name: "filler/ 200+ keys" }).waitFor();
  await page.getByText("200+ keys at revision").waitFor();
  await page.unrouteAll();
}
