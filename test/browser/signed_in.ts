/** A host's cluster for tests of the dashboard: a client of root, and a page that `proa ui` has signed in. */
import { once } from "node:events";
import { join } from "node:path";
import { type Client, connect, type ConnectOptions } from "../../src/mod.ts";
import { type LocalHost, pki } from "../e2e/host.ts";
import { spawn } from "../helpers/child_process.ts";
import type { Page } from "./browser.ts";

/** A client with the host's certificate of root. Credentials in `options` take precedence. */
export function clientOf(host: LocalHost, options: ConnectOptions = {}): Client {
  const file = (name: string): string => join(host.home, pki, name);
  const tls = { ca: file("ca.crt"), cert: file("root.crt"), key: file("root.key") };
  return connect({ endpoints: [host.service], tls, timeoutMs: 30_000, ...options });
}

/** Opens `query` through `proa ui`, which runs with `flags` until `body` ends. A user's password is `pw`. */
export async function withUi(
  page: Page,
  host: LocalHost,
  { query, flags = "" }: { readonly query: string; readonly flags?: string },
  body: () => Promise<void>,
): Promise<void> {
  const password = flags.includes("--user") ? "PROA_PASSWORD=pw" : "";
  const ui = spawn("sh", ["-c", `exec env ${password} proa ui --port 0 --print ${flags}`], host.options);
  const exited = once(ui, "exit");
  try {
    const [link] = await Promise.race([once(ui.stdout, "data"), exited]);
    const url = new URL(String(link).trim());
    url.search = query;
    await page.goto(url.href);
    await body();
    await page.goto("about:blank");
  } finally {
    ui.kill("SIGINT");
    await exited;
  }
}

/** Loads another address of the same dashboard. */
export async function visit(page: Page, query: string): Promise<void> {
  await page.goto(`${new URL(page.url()).origin}/${query}`);
}

/** The text of each match as the user sees it, on one line. */
export async function textsOf(locator: ReturnType<Page["locator"]>): Promise<string[]> {
  return (await locator.allInnerTexts()).map((text) => text.replaceAll(/\s+/g, " ").trim());
}
