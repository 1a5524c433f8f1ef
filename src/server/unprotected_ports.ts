/** Decides whether a node may open its ports: other hosts get access without credentials only if the operator accepts that. */
import { formatHostPort } from "../api/server_list.ts";
import { ProaError } from "../lib/errors.ts";
import { isLoopback } from "../transport/mod.ts";
import { withLoopbackResolved } from "./reachability.ts";
import type { SecurityOptions } from "./setting_options.ts";
import type { Addresses, NodeSettings } from "./settings.ts";

/** What protects a node besides its settings. */
export interface Protection {
  /** Whether the application denies a client that has neither a certificate nor a user. */
  readonly hasUsers: boolean;
}

/** The settings that decide whether the ports are protected. Only the presence of a cluster key matters. */
export type PortSettings = Pick<NodeSettings, "id" | "insecure" | "etcdMember" | "tls" | "transport"> & {
  readonly clusterKey: object | string | null;
};

/**
 * Why the node must not start; null if it may. The etcd port and the metrics share the host and the certificates of the
 * client port. `proa etcd` is exempt, because etcd serves whatever its flags say.
 */
export async function unprotectedPortError(
  settings: PortSettings,
  bound: Addresses,
  { hasUsers }: Protection,
): Promise<ProaError | null> {
  const { id, insecure, etcdMember } = settings;
  if (insecure === true || etcdMember !== undefined) return null;
  const [replicate, service] = await Promise.all([
    withLoopbackResolved(bound.replicate),
    withLoopbackResolved(bound.service),
  ]);
  const gap = gapIn(settings, { replicate, service }, { hasUsers });
  if (gap === null) return null;
  const address = formatHostPort(bound[gap.port]);
  const port = gap.port === "service" ? "client port" : "peer port";
  const { remedy = hasUsers ? "enable TLS with --init or --cert" : "enable TLS with --cert" } = gap;
  return new ProaError("USAGE", `Cannot start node ${id}: other hosts could use its ${port} ${address} ${gap.lack}`, {
    hint: `${remedy}; if you trust every host of the network, add --insecure once`,
  });
}

/** Whether the node must deny clients without a certificate while authentication is disabled. */
export function requiresCredentials({ tls, insecure, etcdMember }: NodeSettings, { service }: Addresses): boolean {
  return tls !== null && insecure !== true && etcdMember === undefined && !isLoopback(service.host);
}

/** Whether `insecure` makes a difference for a node at these addresses. */
export function needsInsecure(settings: NodeSettings, bound: Addresses): boolean {
  return settings.etcdMember === undefined && gapIn(settings, bound, { hasUsers: false }) !== null;
}

/** Whether the node inherits `insecure`, and needs it only while authentication is disabled. */
export function isInsecureUntilUsers(settings: NodeSettings, bound: Addresses): boolean {
  const { inheritsInsecure } = settings;
  return inheritsInsecure && needsInsecure(settings, bound) && gapIn(settings, bound, { hasUsers: true }) === null;
}

/**
 * Throws USAGE for a security setting of this start that would not protect anything. An inherited setting passes, because
 * only a start that also drops TLS can drop it. `hasOwnCa` is true for a cluster from `--init`.
 */
export function rejectIneffectiveSettings(
  { tlsMode, clientCerts, tlsSan, certLifetime, auditWrites }: SecurityOptions,
  { tls, auditLog }: Pick<NodeSettings, "tls" | "auditLog">,
  hasOwnCa: () => boolean,
): void {
  const reject = (flag: string, reason: string, remedy: string): never => {
    throw new ProaError("USAGE", `Cannot use ${flag}: ${reason}`, {
      hint: `${remedy}; if --existing repeats it, start once with --reset-settings and the other flags`,
    });
  };
  if (auditWrites === true && auditLog === undefined)
    reject("--audit-writes", "the node has no audit log", "add --audit-log FILE");
  if (tlsMode === "both" && hasOwnCa())
    reject("--tls both", "it requires --cert, because a cluster with its own CA always uses TLS", "omit it");
  if (tls === null && (tlsMode ?? clientCerts) !== undefined && !hasOwnCa()) {
    const flag = clientCerts === undefined ? "--tls" : "--client-certs";
    reject(flag, "without a certificate, the node serves plain HTTP", "enable TLS with --init or --cert");
  }
  if ((tlsSan ?? certLifetime) !== undefined && !hasOwnCa()) {
    const flag = tlsSan === undefined ? "--cert-lifetime" : "--tls-san";
    reject(flag, "it requires --init or a join token, with which the cluster issues the certificates", "omit it");
  }
}

interface Gap {
  readonly port: keyof Addresses;
  readonly lack: string;
  readonly remedy?: string;
}

function gapIn({ tls, transport, clusterKey }: PortSettings, bound: Addresses, { hasUsers }: Protection): Gap | null {
  const plain = { lack: "without TLS", ...(tls !== null && { remedy: "use --tls required" }) };
  const acceptsPlain = tls === null || tls.mode === "both";
  if (!isLoopback(bound.service.host)) {
    if (acceptsPlain) return { port: "service", ...plain };
    if (tls.clientCertificates === "optional" && !hasUsers)
      return { port: "service", lack: "without a certificate", remedy: "use --client-certs required" };
  }
  if (isLoopback(bound.replicate.host) || clusterKey !== null) return null;
  if (transport === "udp")
    return { port: "replicate", lack: "without a cluster key", remedy: "add --cluster-key-file" };
  return acceptsPlain ? { port: "replicate", ...plain } : null;
}
