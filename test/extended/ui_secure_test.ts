/** `proa ui` and the operator's panels on secure clusters, in one real browser. */
import { expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { once } from "node:events";
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { leftOut, missing } from "../helpers/tools.ts";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";
import { browserIsMissing, expectAccessible, type Page, type Route, withPage } from "../browser/browser.ts";
import { button, openView, showValue } from "../browser/controls.ts";
import { type LocalHost, withHosts } from "../e2e/host.ts";
import { Terminal, withDemo } from "../e2e/local_demo.ts";

const reason = browserIsMissing ?? missing(["script"]);

test.skipIf(reason !== null)(
  `proa ui signs in to a cluster with its own CA and to a secure demo${leftOut(reason)}`,
  withHosts(async (a, b) => {
    await a.start(`proa node start --init --advertise ${a.at}`);
    await a.token();
    expect(await a.ok("proa ui")).toBe(`https://${a.service}/`);
    await a.ok(
      "proa put app/a 1 && proa put secret 1 && proa cluster set backup_to=$PWD/backups backup_recipients=none",
    );
    await withPage("about:blank", async (page) => {
      await withUi(a, "proa ui --port 0", async (url) => {
        await opensWithoutTicketInArguments(page, a, url);
        await showsHostsAndLocks(page, a);
        await repeatsIncompleteExamination(page);
        await addsNode(page, b);
      });
      await a.ok("proa role add app && proa role grant app read app/ --prefix");
      await a.ok("echo pw | proa user add ada --role app");
      await withUi(a, "PROA_PASSWORD=pw proa ui --port 0 --print --user ada", async (url) => {
        await limitsUser(page, url);
        await a.kill();
        await page.getByText(`Connected to ${b.service}`).waitFor();
        await page.locator('[data-check="quorum"]', { hasText: "No quorum" }).waitFor();
        await page.locator('[data-host="1"]', { hasText: "unreachable" }).waitFor();
      });
      await page.goto("about:blank");
      await b.kill();
      await opensSecureDemo(page);
    });
  }),
);

/** Runs `line` until `use` ends. Its browser is a script that records its argument in the file `opened`. */
async function withUi(host: LocalHost, line: string, use: (url: string) => Promise<void>): Promise<void> {
  writeFileSync(join(host.home, "xdg-open"), '#!/bin/sh\nprintf %s "$*" > part && mv part opened\n', { mode: 0o755 });
  const child = spawn("sh", ["-c", `exec env PATH="$HOME:$PATH" BROWSER=script ${line}`], host.options);
  const exited = once(child, "exit");
  try {
    const [output] = (await Promise.race([once(child.stdout, "data"), exited])) as readonly unknown[];
    await use(String(output).trim());
  } finally {
    child.kill("SIGINT");
  }
  expect((await exited)[0]).toBe(0);
}

async function opensWithoutTicketInArguments(page: Page, host: LocalHost, url: string): Promise<void> {
  const { origin } = new URL(url);
  await page.goto(origin);
  await page.getByRole("heading", { name: "Not signed in" }).waitFor();
  await until("the browser is started", () => Promise.resolve(existsSync(join(host.home, "opened"))));
  const argument = readFileSync(join(host.home, "opened"), "utf8");
  const file = fileURLToPath(argument);
  expect([statSync(dirname(file)).mode & 0o777, statSync(file).mode & 0o777]).toEqual([0o700, 0o600]);
  await page.goto(argument);
  await page.getByText("Signed in as root").waitFor();
  expect(page.url()).toBe(`${origin}/`);
  expect(existsSync(file)).toBe(false);
  expect(await page.context().cookies()).toEqual([]);
}

async function showsHostsAndLocks(page: Page, host: LocalHost): Promise<void> {
  expect(await page.locator("main > *").first().getAttribute("id")).toBe("hosts");
  await page.locator('[data-host="1"]', { hasText: /used of .*MiB of .*expires in 365 days/ }).waitFor();
  await page.getByText("Certificate of root").waitFor();
  await page.getByText("Last backup").waitFor();
  await openView(page, "Raft");
  await page.getByRole("log").getByText("elected").first().waitFor();
  await openView(page, "Overview");
  await host.ok(`proa put /proa/lock/job/7 '{"host":"<b>h</b>","pid":42}' && proa put /proa/lock/job/1 next`);
  await page.locator('[data-lock="job"]', { hasText: /<b>h<\/b> \(pid 42\).*next/ }).waitFor();
}

/** The page polls 30 times between two complete examinations. */
async function repeatsIncompleteExamination(page: Page): Promise<void> {
  await page.route("**/v1/machine", (route) => route.abort(), { times: 1 });
  await page.reload();
  await page.getByText("Signed in as root").waitFor();
  let polls = 0;
  page.on("request", (request) => (polls += Number(request.url().endsWith("/v1/nodes"))));
  await page.locator('[data-host="1"]', { hasText: "used of" }).waitFor();
  expect(polls).toBeLessThan(25);
}

async function addsNode(page: Page, host: LocalHost): Promise<void> {
  await page.getByRole("button", { name: "Add a node" }).click();
  await button(page, "Create a join token").click();
  const command = await page.locator("#hosts code", { hasText: "PROA_JOIN_TOKEN=" }).innerText();
  await host.start(`${command} --advertise ${host.at}`, "is a voter");
  await page.locator('[data-host="2"]', { hasText: "follower" }).waitFor();
}

/** A link to a key waits for the sign-in. A rejection that arrives after the sign-in does not undo it. */
async function limitsUser(page: Page, url: string): Promise<void> {
  const { origin, hash } = new URL(url);
  const notSignedIn = page.getByRole("heading", { name: "Not signed in" });
  const delayed = Promise.withResolvers<Route>();
  await page.route(`${origin}/v1/demo`, delayed.resolve, { times: 1 });
  await page.goto(`${origin}/?key=app/a`);
  await notSignedIn.waitFor();
  const sentBeforeSignIn = await delayed.promise;
  await page.goto(`${origin}/?key=app/a${hash}`);
  await notSignedIn.waitFor({ state: "detached" });
  await sentBeforeSignIn.continue();
  await showValue(page, "1");
  await page.locator('[data-key="app/a"]').waitFor();
  expect(await page.locator("[data-key]").count()).toBe(1);
  await openView(page, "Overview");
  await page.getByText("needs the role root, which ada lacks").waitFor();
  await page.getByText("none held that you may read").waitFor();
  expect(await page.getByRole("button", { name: /Add a node|Remove/ }).count()).toBe(0);
}

/** The demo's nodes serve no data to a browser without a certificate. At a terminal, proa ui needs no --port. */
function opensSecureDemo(page: Page): Promise<void> {
  return withDemo(async (demo) => {
    const response = await page.goto(String((await demo.json("demo up --secure --nodes 1"))["dashboard"]));
    await page.getByText("openssl pkcs12 -export").waitFor();
    await expectAccessible(page);
    expect(response?.headers()["content-security-policy"]).toContain("connect-src 'self' ;");
    for (const path of ["/v1/kv", "/v1/nodes", "/metrics"])
      expect(await page.evaluate(async (to) => (await fetch(to)).status, path)).toBe(401);

    const scripted = await run("script", ["-qec", `${proaBinary()} ui`, "/dev/null"], { env: demo.environment });
    expect([scripted.status, scripted.stdout]).toEqual([0, expect.stringContaining("https://")]);

    const terminal = new Terminal(demo, "ui");
    try {
      await until("proa ui prints a link", () => Promise.resolve(terminal.output.includes("Ctrl-C")));
      await page.goto(/http:\S+/.exec(terminal.output)?.[0] ?? "");
      await openView(page, "Raft");
      await page.getByText("Select a node or link to inject faults").waitFor();
      await until("proa ui prints the next link", () => Promise.resolve(terminal.output.includes("another one")));
    } finally {
      await terminal.type("\x03");
    }
    expect(await terminal.ended).toBe(0);
  });
}
