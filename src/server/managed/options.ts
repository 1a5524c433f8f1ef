/** The options of a managed node, and the addresses derived from them. */
import { networkInterfaces } from "node:os";
import type { JoinToken } from "../../auth/join_token.ts";
import type { ListenAddress } from "../../api/listen_address.ts";
import type { ServerAddress } from "../../api/server_list.ts";
import { isLoopback } from "../../transport/mod.ts";
import type { NodeSettings } from "../settings.ts";

export type Addresses = Omit<ServerAddress, "id">;

export interface ManagedOptions {
  readonly init: boolean;
  /** Replaces the CA of a one-node cluster. */
  readonly newCa: boolean;
  /** Service addresses of other hosts. */
  readonly join: readonly string[];
  /** Called only when the token is needed, so that a token file may be deleted after the first start. */
  readonly token: (() => JoinToken) | null;
  readonly advertise: Addresses | null;
  /** How long another host may take to respond to the first request. */
  readonly timeoutMs: number;
  readonly learner: boolean;
  /** Additional names for the node's certificate. */
  readonly hosts: readonly string[];
  readonly certificateLifetimeMs: number;
  readonly clientCertificates: "required" | "optional";
  /** Whether a restored directory may start without the CA that is in its data. */
  readonly insecure: boolean;
  /** Called once the node serves, if this start has initialized the cluster. */
  readonly onInitialized: (token: JoinToken, endpoint: string) => void;
  /** Called when the administrator's certificate is available, and when the members change. */
  readonly onAdministrator: (access: AdministratorAccess) => void;
}

export interface AdministratorAccess {
  readonly cluster: string;
  readonly isNewCluster: boolean;
  readonly endpoints: readonly string[];
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/**
 * A managed node listens on all interfaces unless it advertises a loopback address. Its own name often resolves
 * differently on the host itself (127.0.1.1 on Debian), or is the address of a NAT gateway.
 */
export function listenAddresses(
  { listen }: NodeSettings,
  advertised: Addresses | null,
): Record<keyof Addresses, ListenAddress> {
  const hasIpv6 = Object.values(networkInterfaces()).some((list) => list?.some(({ family }) => family === "IPv6"));
  const fallback = (host = ""): ListenAddress => ({
    host: isLoopback(host) ? host : hasIpv6 ? "::" : "0.0.0.0",
    port: null,
  });
  return {
    replicate: listen?.replicate ?? fallback(advertised?.replicate.host),
    service: listen?.service ?? fallback(advertised?.service.host),
  };
}
