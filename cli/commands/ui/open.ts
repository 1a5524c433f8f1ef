/** Implements `proa ui`: opens the address of a responding node, or of a gateway that holds the credentials. */
import { connectionFlags } from "../../client/connection_options.ts";
import { stoppedNodeHint } from "../../client/stopped_node.ts";
import type { Context } from "../../context.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { clustersAt, isExplicit, selectsCluster, withoutContext } from "../../client/other_cluster.ts";
import { clusterIn } from "../demo/cluster.ts";
import { dashboardUrl, demoDashboardUrl } from "./address.ts";
import { requestOf } from "../../../src/api/build_request.ts";
import { attemptOf } from "../../../src/api/endpoints.ts";
import { exchange } from "../../../src/client/http/exchange.ts";
import type { Authentication } from "../../../src/client/credentials.ts";
import { isOtherCluster } from "../../../src/client/history_pin.ts";
import { ensureSecret } from "../../../src/demo/fault_files.ts";
import { restrictOutput } from "../../output/private_output.ts";
import { stdoutIsTerminal } from "../../output/output.ts";
import { isTypedCommand } from "../../input/typed_command.ts";
import { openInBrowser } from "./browser.ts";
import type { RequestOf } from "../index.ts";
import { type Attempt, ProaError } from "../../../src/lib/errors.ts";
import type { LocalCluster } from "../../../src/demo/cluster.ts";
import { demoDirectory } from "../../../src/demo/paths.ts";
import { formatHostPort } from "../../../src/api/server_list.ts";
import { unpin } from "../../../src/lib/addresses/pinned_endpoint.ts";
import { resolveEndpoints } from "../../../src/client/host_names.ts";
import { systemPlatform } from "../../../src/runtime/platform.ts";
import type { Flag } from "../../../src/lib/messages/connected_command.ts";
import { describePath } from "../../../src/lib/files/shown_path.ts";

export async function openDashboard({ print, port, dir }: RequestOf<"ui">, context: Context): Promise<void> {
  const demo = dir === undefined && demoDirectory(context.env) === null ? null : clusterIn(dir, context);
  const demoServices = demo === null ? [] : servicesOf(demo);
  const endpoints = dir === undefined ? endpointsOf(context) : demoServices;
  const authentication =
    dir === undefined || demo === null ? context.authentication : await demoAuthentication(demo, demoServices, context);
  const { security, authorization } = authentication;
  const [first] = endpoints;
  const isSecure = first !== undefined && (authorization !== null || (await security.materialFor(first)) !== null);
  const isInteractive = !print && stdoutIsTerminal() && context.output.mode === "table" && isTypedCommand();
  if (first !== undefined && (port !== undefined || (isSecure && isInteractive))) {
    const isDemo = demo !== null && endpoints.every((endpoint) => demoServices.includes(endpoint));
    const demoSecret = isDemo ? ensureSecret(demo.layout.faultsDirectory) : null;
    // The page names its own space and cluster.
    const ownFlags = connectionFlags(context).filter(([flag]) => flag !== "--space");
    const flags: readonly Flag[] = dir === undefined ? ownFlags : [["--endpoints", endpoints.join(",")]];
    const options = { connection: { endpoints, ...authentication }, port: port ?? 0, print, demoSecret, flags };
    return (await import("./serve.ts")).serveDashboard(options, context);
  }
  const quick = await firstResponding(endpoints, authentication, responseTimeoutMs);
  const remainingMs = Math.max(1, context.deadline - performance.now());
  const { service, attempts } =
    quick.service === null ? await firstResponding(endpoints, authentication, remainingMs) : quick;
  if (service === null) {
    throw new ProaError(
      "UNREACHABLE",
      {
        action: "open the dashboard",
        problem: `no node responds at ${endpoints.join(", ") || describePath(dir ?? "", "the directory of --dir")}`,
      },
      {
        hint: stoppedNodeHint(context.env) ?? "start a cluster with: proa demo up",
        attempts,
      },
    );
  }
  const { space } = context.globals;
  const url =
    demo !== null && demoServices.includes(service)
      ? await demoDashboardUrl(demo, service, space)
      : await dashboardUrl(service, { security, space });
  const isOpened = !print && (await openInBrowser(url, context.env));
  if (new URL(url).hash !== "") restrictOutput(); // the secret of a demo
  context.output.result({ url, opened: isOpened }, () => `${url}\n`);
  if (!print && !isOpened) context.output.note("no browser found; open the URL manually");
}

/** The service addresses of a demo's nodes; none if no node of it is running. */
function servicesOf(demo: LocalCluster): readonly string[] {
  return demo.running().length === 0 ? [] : (demo.file()?.servers ?? []).map(({ service }) => formatHostPort(service));
}

/** The password of a context applies to a demo only if the context leads to that demo. */
async function demoAuthentication(
  { security }: LocalCluster,
  addresses: readonly string[],
  context: Context,
): Promise<Authentication> {
  const leadsToDemo = async (): Promise<boolean> => {
    const [found] = await clustersAt(addresses, { security });
    const lineage = (): Promise<string | null> => Promise.resolve(found?.lineage ?? null);
    return selectsCluster({ clusterId: found?.cluster_id, lineage, addresses }, context);
  };
  const { authentication } = isExplicit(context) || (await leadsToDemo()) ? context : await withoutContext(context);
  return { ...authentication, security };
}

/** Throws DATA_FOREIGN if only other clusters than that of `--cluster-id` respond. */
async function firstResponding(
  endpoints: readonly string[],
  authentication: Authentication,
  timeoutMs: number,
): Promise<{ readonly service: string | null; readonly attempts: readonly Attempt[] }> {
  const limits = { headersTimeoutMs: timeoutMs, totalTimeoutMs: timeoutMs };
  const resolved = await resolveEndpoints(endpoints, { platform: systemPlatform });
  const results = await Promise.all(
    resolved.map(async (endpoint) => ({
      ...(await exchange(endpoint, requestOf("GET /livez", {}), limits, authentication)),
      endpoint,
    })),
  );
  const responding = results.find(({ kind }) => kind === "answered");
  const failures = results.filter((result) => result.kind === "failed");
  const foreign = failures.map(({ rejection }) => rejection).find(isOtherCluster);
  if (responding === undefined && foreign !== undefined) throw foreign;
  return {
    service: responding === undefined ? null : unpin(responding.endpoint).endpoint,
    attempts: failures.map((failure) => attemptOf(failure.endpoint, failure)),
  };
}

/** Milliseconds. */
const responseTimeoutMs = 1000;
