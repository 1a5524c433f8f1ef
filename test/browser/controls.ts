/** The controls of the dashboard that the tests of all views use. */
import type { Locator } from "playwright-core";
import type { Page } from "./browser.ts";

export function button(page: Page, name: string | RegExp): Locator {
  return page.getByRole("button", { name, exact: true }).first();
}

/** Follows a link of the navigation. */
export async function openView(page: Page, title: string): Promise<void> {
  const link = page.getByRole("navigation").getByRole("link", { name: title });
  await link.click();
  await link.and(page.locator('[aria-current="page"]')).waitFor();
}

/** Reveals the value of the selected key, which must contain `text`. */
export async function showValue(page: Page, text: string): Promise<void> {
  await button(page, "Show").click();
  await page.locator("pre", { hasText: text }).waitFor();
}

/** The button `opener` moves the focus to `field`, and gets it back after a click on `closer`. */
export async function focusFollowsForms(
  page: Page,
  forms: readonly (readonly [opener: string | RegExp, field: string, closer: string])[],
): Promise<void> {
  for (const [opener, field, closer] of forms) {
    await button(page, opener).press("Enter");
    await page.locator(`[name="${field}"]:focus, [aria-label="${field}"]:focus`).waitFor();
    await button(page, closer).press("Enter");
    await button(page, opener).and(page.locator(":focus")).waitFor();
  }
}

/** The paths and queries of the requests that the page sends during `body`. */
export async function requestsDuring(page: Page, body: () => Promise<void>): Promise<readonly string[]> {
  const requests: string[] = [];
  const record = (request: { url(): string }): void => void requests.push(request.url().replace(/^\w+:\/\/[^/]+/, ""));
  page.on("request", record);
  await body().finally(() => page.off("request", record));
  return requests;
}
