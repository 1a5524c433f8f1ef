/** Turns the options of an embedded node into its settings. */
import { resolve } from "node:path";
import { ProaError } from "../lib/errors.ts";
import { type ListenAddress, parseListenAddress } from "../api/listen_address.ts";
import { parseServers } from "../api/server_list.ts";
import type { NodeTlsSettings } from "../net/tls/node_tls.ts";
import { defaultLimits } from "../store/groups/mod.ts";
import { memoryLimit } from "../runtime/memory_limit.ts";
import type { NodeOptions } from "./node_options.ts";
import type { NodeSettings } from "./settings.ts";

/** Throws USAGE for invalid options. */
export async function settingsOf(options: NodeOptions): Promise<NodeSettings> {
  const { id, data, cluster = "proa" } = options;
  const servers = parseServers(options.servers);
  const { default: packageFile } = await import("../../package.json", { with: { type: "json" } });
  const { electionTimeoutMs = defaultLimits.electionTimeoutMs, heartbeatMs = defaultLimits.heartbeatMs } = options;
  if (!(heartbeatMs > 0 && electionTimeoutMs >= 3 * heartbeatMs)) {
    throw new ProaError("USAGE", "Cannot start a node: the election timeout is less than three heartbeats", {
      hint: "the default is five heartbeats",
    });
  }
  const limits = { ...defaultLimits, electionTimeoutMs, heartbeatMs };
  const transport = { kind: options.transport ?? "tcp", mtu: null, clusterKeyFile: options.clusterKeyFile ?? null };
  return {
    id,
    servers,
    observers: [],
    listen: { replicate: listenAddress(options.listen), service: listenAddress(options.listenService) },
    join: null,
    data: resolve(data),
    cluster,
    limits,
    memoryLimitBytes: memoryLimit(),
    transport,
    tls: tlsOf(options.tls),
    allowedHosts: options.allowedHosts ?? [],
    etcdPort: options.etcdPort ?? null,
    etcd: options.etcd,
    ...(options.etcdSpace !== undefined && { etcdSpace: options.etcdSpace }),
    version: packageFile.version,
  };
}

function listenAddress(text: string | undefined): ListenAddress | null {
  return text === undefined ? null : parseListenAddress(text);
}

function tlsOf(tls: NodeOptions["tls"]): NodeTlsSettings | null {
  return tls === undefined ? null : { ca: null, key: null, mode: "required", clientCertificates: "required", ...tls };
}
