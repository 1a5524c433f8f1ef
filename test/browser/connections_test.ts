/** The dashboard in a real browser, when its requests pass a gateway or a proxy, and when nodes fail. */
import { expect, test } from "bun:test";
import { servePage } from "../../src/ui/serve.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { withHosts } from "../e2e/host.ts";
import { withDemo } from "../e2e/local_demo.ts";
import { withNginx } from "../e2e/nginx.ts";
import { freePort } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { browserIsMissing, type Page, withPage } from "./browser.ts";
import { button, openView, requestsDuring } from "./controls.ts";
import { loseNextResponse } from "./lost_responses.ts";
import { confirm, revertButton } from "./reverts.ts";
import { withUi } from "./signed_in.ts";

const editor = (page: Page): ReturnType<Page["locator"]> => page.getByRole("textbox", { name: "Value" });

/** Clicks the button, loses the response, and clicks the button again. */
async function repeatAfterLoss(page: Page, label: string | RegExp): Promise<void> {
  await loseNextResponse(page);
  await button(page, label).click();
  await page.getByRole("alert").getByText("may have been applied").waitFor();
  await button(page, label).click();
}

test.skipIf(browserIsMissing !== null)(
  `proa ui keeps a draft and writes once when a host of a secure cluster fails${leftOut(browserIsMissing)}`,
  withHosts(async (a, b, c) => {
    await a.start(`proa node start --init --advertise ${a.at}`);
    const token = await a.token();
    for (const host of [b, c])
      await host.start(
        `PROA_JOIN_TOKEN=${token} proa node start --join ${a.service} --advertise ${host.at}`,
        "is a voter",
      );
    await a.ok("proa put app/port 80 && proa space create shop");
    await a.ok("proa context export | proa context import - --name admin"); // the certificate of the host ends with its removal
    await withPage("about:blank", (page) =>
      withUi(page, a, { query: "?view=keys&key=app/port" }, async () => {
        await button(page, "Edit").click();
        await editor(page).fill("8080");
        await page.getByLabel("Space", { exact: true }).selectOption("shop");
        await page.getByText("The store is empty").waitFor();
        await button(page, "app/port in space default").click();
        await page.getByText(`Connected to ${a.service}`).waitFor();
        await a.kill();
        await page
          .getByText(/^Connected to/)
          .filter({ hasNotText: a.service })
          .waitFor();
        await page.getByRole("banner").getByText("2 of 3 voters active").waitFor();
        await repeatAfterLoss(page, "Save");
        await page.locator("pre", { hasText: "8080" }).waitFor();
        await page.getByText("version 2,").waitFor();

        await openView(page, "Access");
        await button(page, /^Revoke the join token/).click();
        await repeatAfterLoss(page, "Revoke permanently");
        await page.getByRole("group", { name: "Confirm the revocation" }).waitFor({ state: "detached" });

        await openView(page, "Overview");
        await page
          .locator('[data-host="1"]', { hasText: "unreachable" })
          .getByRole("button", { name: "Remove" })
          .click();
        await repeatAfterLoss(page, /^Remove .* permanently$/);
        await page.getByText("The removed host still has the key of the cluster's CA").waitFor();
      }),
    );
  }),
);

const proxyReason = browserIsMissing ?? missing(["nginx"]);

test.skipIf(proxyReason !== null)(
  `the dashboard writes through a proxy with a path prefix${leftOut(proxyReason)}`,
  async () => {
    const front = `127.0.0.1:${await freePort()}`;
    await withSingleNode({ page: servePage, allowedHosts: [front] }, async ({ url, client }) => {
      await client.put("app/port", "80");
      const locations = `location /tools/proa/ { proxy_pass ${url}/; client_max_body_size 1k; }`;
      await withNginx({ front, locations }, () =>
        withPage(`http://${front}/tools/proa/?view=keys&key=app/port`, async (page) => {
          const requests = await requestsDuring(page, async () => {
            await button(page, "Edit").click();
            await editor(page).fill("x".repeat(2000));
            await button(page, "Save").click();
            await page.getByText("The request is too large for the proxy").waitFor();
            await editor(page).fill("8080");
            await repeatAfterLoss(page, "Save");
            await page.getByText("version 2,").waitFor();
            await page.getByRole("link", { name: "Changes of this key" }).click();
            await page.reload();
            await revertButton(page, await client.revision()).click();
            await page.getByText(new RegExp(`proa kv revert .* --endpoints http://${front}/tools/proa `)).waitFor();
            await confirm(page, "Revert 1 key", "The revert restored 1 key.");
          });
          expect(requests.filter((path) => !path.startsWith("/tools/proa/"))).toEqual([]);
          expect((await client.get("app/port"))?.text).toBe("80");
        }),
      );
    });
  },
);

test.skipIf(browserIsMissing !== null)(`a restart fails visibly while no node runs${leftOut(browserIsMissing)}`, () =>
  withDemo(async (demo) => {
    await demo.proa("demo up --nodes 1");
    const { url } = await demo.json("ui --print");
    await withPage(String(url).replace("#", "?view=raft#"), async (page) => {
      await page.locator('[data-row="1"] button').click();
      await button(page, "Kill").click();
      await button(page, "Restart").waitFor();
      expect(await page.getByRole("alert").count()).toBe(0);
      await button(page, "Restart").click();
      await page.getByRole("alert").getByText("The node did not respond. Run the command in a shell").waitFor();
    });
  }),
);
