/** The dashboard bundle is up to date, self-contained and within its size limit. */
import { expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { pageIsCurrent } from "../../scripts/build_page.ts";
import pagePackages from "../../scripts/page_packages.json" with { type: "json" };
import { bundle } from "../../src/ui/bundle.ts";
import { onBun } from "../helpers/runtime.ts";

test("src/ui/bundle.ts is up to date", () => {
  expect(pageIsCurrent() ? "" : "run: bun scripts/build_page.ts").toBe("");
});

// The size depends on the zlib of the runtime, and the limit is for the executable.
if (onBun)
  test("the compressed page is at most 250 KB", () => {
    expect(gzipSync(bundle.html).length).toBeLessThanOrEqual(250_000);
  });

test("the page references no external URLs", () => {
  const [page] = bundle.html.split("</html>"); // the notices follow
  const addresses = [...page.matchAll(/https?:\/\/[^\s"'`)<]+/g)].map(([address]) => address);
  expect(addresses.filter((address) => !address.startsWith("http://www.w3.org/"))).toEqual([]);
});

test("the page ends with the licences of its packages, in one comment", () => {
  const [, notices] = bundle.html.split("</html>\n");
  expect(notices).toMatch(/^<!--\n(?:(?!--!?>)[^])*-->\n$/);
  for (const name of pagePackages) expect(notices).toContain(`\n${name} `);
  expect(notices).toContain("Permission is hereby granted");
});
