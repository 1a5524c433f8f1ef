/** Checks that numbers near 2^53 fit. No test can write that many revisions, so the responses of the nodes are altered. */
import { expect } from "bun:test";
import type { Page, Route } from "./browser.ts";
import { openView } from "./controls.ts";

const offset = Number.MAX_SAFE_INTEGER - 1_000_000;
const counters = /^(\w*revision|\w+_index|\w*count|keys|lease|term|match|next)$/;

/** Needs a space besides `default`, the folder `filler/` of more than a page of keys, and a lease on `filler/0`. */
export async function longNumbersFit(page: Page): Promise<void> {
  const { origin, hash } = new URL(page.url());
  await page.route(/\/v1\/(nodes|kv|history|spaces)\b/, (route) => lengthen(route).catch(() => undefined));
  await page.goto(`${origin}/?key=filler/0${hash}`);
  for (const [view, last] of [
    ["Keys", ".history"],
    ["Overview", ".spaces"],
    ["Raft", ".nodes"],
  ] as const) {
    await openView(page, view);
    await page.locator(last, { hasText: "9,007,199,25" }).waitFor();
    for (const width of [390, 1440]) {
      await page.setViewportSize({ width, height: 900 });
      const folder = process.env["PROA_SCREENSHOTS"];
      if (folder !== undefined)
        await page.screenshot({ path: `${folder}/long-${view}-${width}.png`, caret: "initial", fullPage: true });
      expect({ view, width, misfits: await page.evaluate(misfits) }).toEqual({ view, width, misfits: [] });
    }
  }
  await page.unrouteAll({ behavior: "ignoreErrors" });
}

/** Fails if the page has left meanwhile. */
async function lengthen(route: Route): Promise<void> {
  const response = await fetch(route.request().url(), { headers: { accept: "application/json" } });
  const json: unknown = JSON.parse(await response.text(), (name, value: unknown) =>
    typeof value === "number" && value > 0 && counters.test(name) ? value + offset : value,
  );
  await route.fulfill({ status: response.status, json });
}

/** The texts with a long number that extend beyond the window, or sideways beyond one of the boxes that contain them. */
const misfits = `(() => {
  const found = [];
  const texts = document.createTreeWalker(document.querySelector("#app"), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const text = texts.currentNode;
    if (!/9,?007,?199/.test(text.data)) continue;
    const range = document.createRange();
    range.selectNode(text);
    const { left, right, width } = range.getBoundingClientRect();
    for (let box = text.parentElement; box !== null && width > 0; box = box.parentElement) {
      const bounds = box.getBoundingClientRect();
      if (left < bounds.left - 1 || right > bounds.right + 1) found.push(text.data + " in " + box.localName + "." + box.className);
    }
  }
  return found;
})()`;
