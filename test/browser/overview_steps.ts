/** The steps that test the navigation and the overview on a running demo. */
import { expect } from "bun:test";
import { connect } from "../../src/mod.ts";
import type { LocalDemo } from "../e2e/local_demo.ts";
import { expectPresentable, type Page } from "./browser.ts";
import { button, focusFollowsForms, openView, requestsDuring } from "./controls.ts";

/** Begins on a demo's address without a view, and ends on the overview. */
export async function viewsHaveAddresses(page: Page): Promise<void> {
  const { origin, hash } = new URL(page.url());
  await page.getByRole("region", { name: "Hosts" }).getByRole("link", { name: "Raft view" }).click();
  await page.getByText("Select a node or link to inject faults").waitFor();
  expect(page.url()).toBe(`${origin}/?view=raft${hash}`);
  const links = page.getByRole("navigation").getByRole("link");
  expect(await links.evaluateAll((all) => all.map((link) => link.getAttribute("href")))).toEqual(
    ["overview", "keys", "changes", "access", "raft"].map((view) => `${origin}/?view=${view}${hash}`),
  );
  await openView(page, "Overview");
  expect(page.url()).toBe(`${origin}/?view=overview${hash}`);
  await page.keyboard.press("/");
  await page.locator("#find:focus").waitFor();
  await page.goBack();
  await page.getByRole("region", { name: "Hosts" }).waitFor();
}

/** The cluster is idle apart from the renewals of a lease, and from the reads that the overview makes when it opens. */
export async function idleClusterShowsNoLoad(page: Page): Promise<void> {
  using client = connect({ endpoints: [new URL(page.url()).origin], timeoutMs: 30_000 });
  const { id } = await client.lease.grant({ ttlMs: 3_600_000 });
  await page.reload();
  const shown = new Set<string | null>();
  const requests = await requestsDuring(page, async () => {
    while (!(await page.getByText("checked at").isVisible()) || shown.size === 0) await renewUntilPoll();
    for (let polls = 0; polls < 2; polls++) await renewUntilPoll();
  });
  expect([...shown].sort()).toEqual(["Gets: 0 per second", "Median put latency: – no puts", "Puts: 0 per second"]);
  expect(requests.filter((path) => /committed|\/history|\/leases/.test(path))).toEqual([]);
  // A canvas that ignores the colours of the theme draws only black.
  const hasColour = (canvas): boolean =>
    canvas
      .getContext("2d")
      .getImageData(0, 0, canvas.width, canvas.height)
      .data.some((byte, at) => at % 4 < 3 && byte > 0);
  expect(await page.locator(".chart canvas").first().evaluate(hasColour)).toBe(true);

  async function renewUntilPoll(): Promise<void> {
    await Promise.all([client.lease.renew(id), page.waitForResponse("**/v1/nodes")]);
    const labels = await page.locator(".chart").evaluateAll((all) => all.map(({ ariaLabel }) => ariaLabel));
    if (!labels.some((label) => label?.includes("no data"))) for (const label of labels) shown.add(label);
  }
}

/** The nodes of a demo have no hosts, so tables name them by their addresses, and sentences by their ids. */
export async function overviewNamesHosts(page: Page, demo: LocalDemo): Promise<void> {
  const { nodes, leader } = await demo.status();
  const hostOf = (wanted: number | null): string => nodes.find(({ id }) => id === wanted)?.service ?? "";
  await page.getByRole("banner").getByText(`Node ${leader} is the leader`).waitFor();
  await page.getByText(`Connected to ${new URL(page.url()).host}`).waitFor();
  await page.locator('[data-space="default"]', { hasText: hostOf(leader) }).waitFor();
  expect(await page.getByRole("log").count()).toBe(0);

  await focusFollowsForms(page, [["Add a node", "id", "Add a node"]]);
  await button(page, "Add a node").click(); // the form stays open for axe
  await button(page, `Remove ${hostOf(3)}`).press("Enter");
  await page
    .locator(".plan:focus", { hasText: `Remove ${hostOf(3)} from the cluster? The removal is permanent` })
    .waitFor();
  await button(page, `Remove ${hostOf(3)} permanently`).waitFor();
  await expectPresentable(page, "overview");
  await button(page, "Cancel").press("Enter");
  await button(page, `Remove ${hostOf(3)}`)
    .and(page.locator(":focus"))
    .waitFor();
}

/** The cluster has the default name. */
export async function headerNamesProaOnce(page: Page): Promise<void> {
  expect(await page.locator(".top").innerText()).toMatch(/^proa\s+version \d/);
}

export async function diskBarMatchesLabel(page: Page): Promise<void> {
  const disk = page.locator('[data-host="1"] [data-label="disk"]', { has: page.locator(".gauge") });
  expect(await disk.innerText()).toMatch(/^[\d.]+ \w+ used of [\d.]+ \w+\s+[\d.]+ \w+ free/);
}

/** Needs the Raft view. */
export async function timelineTitleFits(page: Page): Promise<void> {
  await page.setViewportSize({ width: 1366, height: 768 });
  const title = page.getByRole("heading", { name: "What happened" });
  expect(await title.evaluate(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)).toBe(0);
}
