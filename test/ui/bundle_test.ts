/** What nodes serve as the dashboard is made of its sources as they are, and small enough. */
import { expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { pageIsCurrent } from "../../scripts/build_page.ts";
import { bundle } from "../../src/ui/bundle.ts";

test("src/ui/bundle.ts is up to date", () => {
  expect(pageIsCurrent() ? "" : "run: bun scripts/build_page.ts").toBe("");
});

test("the page has at most 150 KB, compressed", () => {
  expect(gzipSync(bundle.html).length).toBeLessThanOrEqual(150_000);
});

test("the page names no other place to load something from", () => {
  const addresses = [...bundle.html.matchAll(/https?:\/\/[^\s"'`)<]+/g)].map(([address]) => address);
  expect(addresses.filter((address) => !address.startsWith("http://www.w3.org/"))).toEqual([]);
});
