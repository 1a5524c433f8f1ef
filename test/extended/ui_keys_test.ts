/** Everyday work in the dashboard, in a real browser: behind a proxy, as a limited user, and after the node is lost. */
import { expect, test } from "bun:test";
import { type Client, connect } from "../../src/mod.ts";
import { send } from "../service/users.ts";
import { freePort } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { browserIsMissing, type Page, withPage } from "../browser/browser.ts";
import { openView, showValue } from "../browser/controls.ts";
import { withCluster } from "../cluster/process_cluster.ts";
import { withNginx } from "../e2e/nginx.ts";

const reason = browserIsMissing ?? missing(["nginx"]);

test.skipIf(reason !== null)(`the dashboard works under a path prefix${leftOut(reason)}`, async () => {
  const front = `127.0.0.1:${await freePort()}`;
  await withCluster(
    async (cluster) => {
      const url = `http://${cluster.endpoint(1)}`;
      using client = connect({ endpoints: [url], timeoutMs: 30_000 });
      await withNginx(
        {
          front,
          locations: `location /tools/proa/ { proxy_pass ${url}/; client_max_body_size 8m; client_body_buffer_size 8m; }`,
        },
        () =>
          withPage(`http://${front}/tools/proa`, async (page) => {
            await listsEarlierElections(page, client);
            await keepsBytes(page, client);
            await undoesDeletes(page, client);
            await followsHiddenKey(page, client);
            await linksToKeys(page, client);
            await showsThePast(page, client, url);
            await rejectsRepeatedTime(page);
            await leavesReleasedLock(page, client);
            await client.put("secret", "x");
            await limitsUser(page, url);
            await cluster.kill(1);
            await page.getByText("Keys and values may be stale: no node responds").waitFor();
            await openView(page, "Overview");
            await page.getByRole("region", { name: "Puts: –" }).waitFor();
          }),
      );
    },
    1,
    ["--allowed-hosts", front],
  );
});

const click = (page: Page, name: string): Promise<void> => page.getByRole("button", { name, exact: true }).click();

/** Shrinks the backlog of the live stream to one event, which a single commit fills. */
async function listsEarlierElections(page: Page, client: Client): Promise<void> {
  await client.put("app/file", "");
  await page.route(/events\?last=/, (route) =>
    route.continue({
      url: route
        .request()
        .url()
        .replace(/last=\d+/, "last=1"),
    }),
  );
  await openView(page, "Raft");
  await page.reload();
  await page.getByRole("log").getByText("elected").first().waitFor();
  await openView(page, "Keys");
}

async function keepsBytes(page: Page, client: Client): Promise<void> {
  const value = "\uFEFF\na\r\n\0b\rc\n";
  await client.put("app/file", value);
  await page.locator('[data-key="app/file"]').click();
  for (const [version, typed] of [
    [2, ""],
    [3, "d"],
  ] as const) {
    await page.getByText(`version ${version},`).waitFor();
    await click(page, "Edit");
    await page.getByRole("textbox", { name: "Value" }).press("Control+End");
    await page.keyboard.type(typed);
    await click(page, "Save");
    await page.getByText(`version ${version + 1},`).waitFor();
    expect([...((await client.get("app/file"))?.value ?? [])]).toEqual([...Buffer.from(value + typed)]);
  }
}

/** The key is the only one in the store, first with a large value, and last with a TTL. */
async function undoesDeletes(page: Page, client: Client): Promise<void> {
  const large = await client.put("app/file", "x".repeat(1_100_000), { large: true });
  await deleteAt(page, large.revision);
  await click(page, "Undo delete");
  await page.getByText(`${large.revision + 2}, version 1`).waitFor();
  for (const options of [{}, { ttlMs: 600_000 }]) {
    const { revision } = await client.put("app/file", Uint8Array.of(255, 13), options);
    await deleteAt(page, revision);
    await click(page, "Undo delete");
    if ("ttlMs" in options) await click(page, "Restore without a lease");
    await until("the key is back", async () => (await client.get("app/file"))?.value.join() === "255,13");
  }
}

async function deleteAt(page: Page, revision: number): Promise<void> {
  await page.getByText(`${revision}, version`).waitFor();
  await click(page, "Delete");
  await page.getByText(`only if still at revision ${revision}`).waitFor();
  await click(page, "Delete the key");
}

async function leavesReleasedLock(page: Page, client: Client): Promise<void> {
  const [before, lock] = [page.url(), await client.lock("job")];
  await lock.release();
  await page.goto(new URL(`?key=${lock.key}`, before).href);
  await page.getByText("The key belonged to a lock").waitFor();
  await page.goto(before);
}

async function followsHiddenKey(page: Page, client: Client): Promise<void> {
  await page.getByRole("treeitem", { name: "app/" }).first().click();
  await page.locator('[data-key="app/file"]').waitFor({ state: "detached" });
  await client.put("app/file", "newer");
  await page.locator("pre", { hasText: "newer" }).waitFor(); // an edit has revealed the value
}

/** Ends on the URL of app/file. */
async function linksToKeys(page: Page, client: Client): Promise<void> {
  const key = Uint8Array.of(255, 0, 38, 43);
  await client.put(key, '{"port": 1}');
  await page.locator("[data-key]", { hasText: "&+" }).click();
  expect(new URL(page.url()).search).toBe("?view=keys&key=%FF%00%26%2B");
  await page.reload();
  await click(page, "Edit");
  const editor = page.getByRole("textbox", { name: "Value" });
  await editor.locator("span", { hasText: '"port"' }).waitFor();
  expect(await editor.evaluate((element) => getComputedStyle(element).minHeight)).toBe("180px");
  await editor.press("Control+End");
  await page.keyboard.type("p/1"); // the shortcuts of the page
  await page.getByText("Not valid JSON").waitFor();
  await page.keyboard.press("Control+Enter");
  await click(page, "Save anyway");
  await page.locator("pre", { hasText: '{"port": 1}p/1' }).waitFor();
  await click(page, "Edit");
  await page.goBack();
  await showValue(page, "newer");
  await page.goForward();
  await showValue(page, "port");
  await page.goBack();
}

async function showsThePast(page: Page, client: Client, url: string): Promise<void> {
  const { answer } = await send(url, "GET /v1/history?key=app/file&limit=1");
  const time = (answer["versions"] as readonly { readonly time: string }[])[0]?.time ?? "";
  await page
    .locator(".history li", { hasText: /\d\d:\d\d:\d\d/ })
    .first()
    .waitFor();
  await until("that second has passed", () => Promise.resolve(Date.now() > Date.parse(time) + 1000));
  await client.put("app/file", "newest");
  await client.put("later", "");
  await page.locator('[data-key="later"]').waitFor();
  const enter = async (text: string): Promise<void> => {
    await page.getByLabel("At", { exact: true }).fill(text);
    await page.keyboard.press("Enter");
  };
  await enter(time);
  expect(new URL(page.url()).search).toBe(`?view=keys&key=app/file&at=${time}`);
  await page.reload();
  await page.locator('[data-key="app/file"]').waitFor();
  await showValue(page, "newer");
  expect(await page.locator('[data-key="later"]').count()).toBe(0);
  expect(await page.getByRole("button", { name: /Edit|Delete|Put a key/, disabled: false }).count()).toBe(0);
  await enter("2999-01-01");
  await page.getByRole("alert").getByText("in the future").waitFor();
  await enter("10m");
  expect(page.url()).toMatch(/&at=\d{4}-.*Z$/);
  await click(page, "Show the current keys");
  await showValue(page, "newest");
  await client.put("app/file", "newer");
}

async function rejectsRepeatedTime(page: Page): Promise<void> {
  const browser = await page.context().newCDPSession(page);
  await browser.send("Emulation.setTimezoneOverride", { timezoneId: "Europe/Berlin" });
  const present = page.url();
  await page.goto(`${present}&at=2024-10-27T02:30`);
  await page.getByText("occurs twice").waitFor();
  await page.goto(`${present}&at=2024-10-27T01:30Z`);
  await page.getByText("as they were at 2024-10-27 02:30:00+01:00").waitFor();
  await click(page, "Show the current keys");
}

async function limitsUser(page: Page, url: string): Promise<void> {
  await send(url, "POST /v1/roles", { body: { name: "app", rights: [{ access: "read", prefix: "app/" }] } });
  await send(url, "POST /v1/users", { body: { name: "ada", password: "pw", roles: ["app"] } });
  await send(url, "POST /v1/users", { body: { name: "root", password: null } });
  await send(url, "POST /v1/auth", { body: { enabled: true } });
  await page.getByLabel("Name").fill("ada");
  await page.getByLabel("Password").fill("pw");
  await click(page, "Sign in");
  await page.locator('[data-key="app/file"]').waitFor();
  await showValue(page, "newer");
  expect(await page.locator("[data-key]").count()).toBe(1);
  await page.getByText("1 key that you may read").waitFor();
  expect(await page.getByRole("alert").allInnerTexts()).toEqual([]);
}
