/** The steps of a revert in the view Changes. */
import type { Page } from "./browser.ts";

/** A preview or a revert may move many megabytes. */
export const revertTimeoutMs = 180_000;

export function revertButton(page: Page, revision: number): ReturnType<Page["locator"]> {
  return page.getByRole("button", { name: `Revert revision ${revision}…` });
}

export async function confirm(page: Page, button: string, result: string | RegExp): Promise<void> {
  await page.getByRole("button", { name: button }).click({ timeout: revertTimeoutMs });
  await page.getByText(result).waitFor({ timeout: revertTimeoutMs });
}
