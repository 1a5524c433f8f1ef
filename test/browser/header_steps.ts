/** The steps that test what surrounds every view. Each begins and ends on the overview of a healthy cluster. */
import { expect } from "bun:test";
import { expectAccessible, type Page } from "./browser.ts";
import { openView } from "./controls.ts";

/** The verdict is green, and no other text beside it is bold or speaks of Raft's internals. */
export async function verdictLeadsHeader(page: Page): Promise<void> {
  const colour = await page.getByRole("heading", { name: "Healthy" }).evaluate((h1) => getComputedStyle(h1).color);
  const [red, green, blue] = colour.match(/\d+/g)?.map(Number) ?? [];
  expect(green - Math.max(red, blue)).toBeGreaterThan(40);
  const weights = await page
    .locator(".facts dd")
    .evaluateAll((all) => all.map((dd) => getComputedStyle(dd).fontWeight));
  expect(weights).toEqual(["400", "400"]);
  expect(await page.getByRole("banner").innerText()).not.toMatch(/may fail|term|shortcuts/i);
}

export async function headerIsBriefOnPhones(page: Page): Promise<void> {
  const height = 844;
  await page.setViewportSize({ width: 390, height });
  for (const view of ["Keys", "Changes", "Access", "Raft", "Overview"]) {
    await openView(page, view);
    await page.getByRole("heading", { name: "Healthy" }).waitFor();
    const box = await page.getByRole("banner").boundingBox();
    expect(box?.height, view).toBeLessThan(view === "Overview" ? height / 7 : height / 12);
  }
}

/** Needs the window of a phone. The command of a panel takes one line. */
export async function commandsFitPhones(page: Page): Promise<void> {
  await openView(page, "Access");
  await page.getByRole("button", { name: "proa role ls" }).waitFor();
  const heights = await page.locator(".head > .command").evaluateAll((all) => all.map((one) => one.clientHeight));
  expect(Math.max(...heights)).toBeLessThan(30);
  await openView(page, "Overview");
}

/** Needs the window of a phone, which may have a keyboard too, and leaves that of a desktop. */
export async function shortcutsCanBeDisabled(page: Page): Promise<void> {
  const toggle = page.getByRole("checkbox", { name: "single-key shortcuts" });
  expect(await toggle.isVisible()).toBe(false);
  await page.getByText("Keyboard shortcuts").press("Enter");
  await page.keyboard.press("Tab");
  await page.keyboard.press("Space");
  await expectAccessible(page);
  await page.keyboard.press("/");
  expect(new URL(page.url()).search).toBe("?view=overview");
  await toggle.check();
  await page.setViewportSize({ width: 1440, height: 900 });
}
