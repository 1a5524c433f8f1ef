/** Implements `proa ui`: finds a responding node and opens its address in the browser. */
import { spawn } from "node:child_process";
import type { Context, Environment } from "../../context.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { clusterIn } from "../demo/cluster.ts";
import { dashboardUrl, demoDashboardUrl } from "./address.ts";
import { exchange } from "../../../src/client/http/exchange.ts";
import type { Security } from "../../../src/client/security.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import type { LocalCluster } from "../../../src/demo/cluster.ts";
import { demoDirectory } from "../../../src/demo/paths.ts";
import { formatHostPort } from "../../../src/api/server_list.ts";

export interface UiOptions {
  readonly print: boolean;
  readonly dir: string | undefined;
}

export async function openDashboard({ print, dir }: UiOptions, context: Context): Promise<void> {
  const demo = dir === undefined && demoDirectory(context.env) === null ? null : clusterIn(dir, context);
  const demoServices = demo === null ? [] : servicesOf(demo);
  const endpoints = dir === undefined ? endpointsOf(context) : demoServices;
  const security = dir === undefined ? undefined : demo?.security;
  const service =
    (await firstResponding(endpoints, security, responseTimeoutMs)) ??
    (await firstResponding(endpoints, security, Math.max(1, context.deadline - performance.now())));
  if (service === null) {
    throw new ProaError(
      "UNREACHABLE",
      `Cannot open the dashboard: no node responds at ${endpoints.join(", ") || String(dir)}`,
      {
        hint: "start a cluster with: proa demo up",
      },
    );
  }
  const { space } = context.globals;
  const url =
    demo !== null && demoServices.includes(service)
      ? await demoDashboardUrl(demo, service, space)
      : await dashboardUrl(service, { space });
  const isOpened = !print && (await openInBrowser(url, context.env));
  context.output.result({ url, opened: isOpened }, () => `${url}\n`);
  if (!print && !isOpened) context.output.note("no browser found; open the URL manually");
}

/** The service addresses of a demo's nodes; none if no node of it is running. */
function servicesOf(demo: LocalCluster): readonly string[] {
  return demo.running().length === 0 ? [] : (demo.file()?.servers ?? []).map(({ service }) => formatHostPort(service));
}

/** Uses a route that needs no authentication. */
async function firstResponding(
  endpoints: readonly string[],
  security: Security | undefined,
  timeoutMs: number,
): Promise<string | null> {
  const limits = { headersTimeoutMs: timeoutMs, totalTimeoutMs: timeoutMs };
  const results = await Promise.all(
    endpoints.map((at) => exchange(at, { method: "GET", path: "/livez" }, limits, { security })),
  );
  return endpoints.find((_, at) => results[at]?.kind === "answered") ?? null;
}

/** Milliseconds. */
const responseTimeoutMs = 1000;

/** False if there is no browser. Without a display, the opener would start a text browser in this terminal. */
function openInBrowser(url: string, env: Environment): Promise<boolean> {
  const opener = openerFor(env);
  if (opener === null) return Promise.resolve(false);
  const [program, ...args] = opener;
  const child = spawn(program, [...args, url], { stdio: "ignore", detached: true });
  child.unref();
  return new Promise((resolve) => {
    child.once("error", () => resolve(false));
    child.once("spawn", () => resolve(true));
  });
}

function openerFor(env: Environment): readonly [string, ...string[]] | null {
  if (process.platform === "darwin") return ["open"];
  if (process.platform === "win32") return ["rundll32", "url.dll,FileProtocolHandler"];
  const hasDisplay = Boolean(env["DISPLAY"] ?? env["WAYLAND_DISPLAY"] ?? env["BROWSER"]);
  return hasDisplay ? ["xdg-open"] : null;
}
