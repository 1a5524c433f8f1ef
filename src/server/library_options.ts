/** Turns the options of an embedded node into those of the startup sequence. */
import { resolve } from "node:path";
import { ProaError } from "../lib/errors.ts";
import { parseListenAddress } from "../api/listen_address.ts";
import { parseServers } from "../api/server_list.ts";
import { defaultLimits } from "../store/groups/mod.ts";
import { memoryLimit } from "../runtime/memory_limit.ts";
import type { NodeOptions } from "./node_options.ts";
import type { StartOptions } from "./settings.ts";

/** Throws USAGE for invalid options. */
export async function startOptionsOf(options: NodeOptions): Promise<StartOptions> {
  const { id, data, cluster = "proa" } = options;
  const servers = parseServers(options.servers);
  const { default: packageFile } = await import("../../package.json", { with: { type: "json" } });
  const { electionTimeoutMs = defaultLimits.electionTimeoutMs, heartbeatMs = defaultLimits.heartbeatMs } = options;
  if (!(heartbeatMs > 0 && electionTimeoutMs >= 3 * heartbeatMs)) {
    throw new ProaError("USAGE", "Cannot start a node: the election timeout is less than three heartbeats", {
      hint: "the defaults are 1000 and 80 ms",
    });
  }
  const limits = { ...defaultLimits, electionTimeoutMs, heartbeatMs };
  const { tls, clusterKeyFile, listen, listenService } = options;
  return {
    id,
    servers,
    cluster,
    limits,
    transport: options.transport,
    clusterKeyFile: clusterKeyFile ?? undefined,
    allowedHosts: options.allowedHosts,
    etcdPort: options.etcdPort,
    etcdSpace: options.etcdSpace,
    etcd: options.etcd,
    existing: options.existing,
    insecure: options.insecure,
    forgets: { ...(tls === null && { cert: true }), ...(clusterKeyFile === null && { clusterKeyFile: true }) },
    cert: tls?.cert,
    key: tls?.key ?? undefined,
    ca: tls?.ca ?? undefined,
    tlsMode: tls?.mode,
    clientCerts: tls?.clientCertificates,
    observers: [],
    listen: listen === undefined ? listen : parseListenAddress(listen),
    listenService: listenService === undefined ? listenService : parseListenAddress(listenService),
    data: resolve(data),
    memoryLimitBytes: memoryLimit(),
    isMemoryLimitDetected: true,
    version: packageFile.version,
  };
}
