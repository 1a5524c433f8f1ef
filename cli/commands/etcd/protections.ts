/** Keeps a restart of `proa etcd` from dropping TLS or a certificate check that the previous start had. */
import type { NodeTlsSettings } from "../../../src/net/tls/node_tls.ts";
import type { EtcdListenAddress } from "../../../src/server/settings.ts";
import { readSavedTls } from "../../config/saved_settings.ts";
import { type EtcdFlags, etcdUsageError } from "./flags.ts";

/** The flags that provide each protection. The names are stored in `security.json`. */
const flagsByProtection = {
  "client TLS": "an https client URL",
  "client certificates": "--trusted-ca-file",
  "client names": "--client-cert-allowed-hostname",
  "client revocations": "--client-crl-file",
  "peer TLS": "an https peer URL",
  "peer names": "--peer-cert-allowed-cn or --peer-cert-allowed-hostname",
  "peer revocations": "--peer-crl-file",
} as const;

type Protection = keyof typeof flagsByProtection;
const names = Object.keys(flagsByProtection) as readonly Protection[];

export interface SecuredPorts {
  readonly listeners: readonly EtcdListenAddress[];
  readonly clientTls: NodeTlsSettings | null;
  /** For the peer port and the service port. */
  readonly peerTls: NodeTlsSettings | null;
}

export function protectionsOf(flags: EtcdFlags, { listeners, clientTls, peerTls }: SecuredPorts): readonly string[] {
  const client = listeners.some(({ https, serves }) => https && serves !== "metrics");
  const peer = peerTls !== null && peerTls !== clientTls;
  const has = (name: string): boolean => flags.text(name) !== undefined;
  const isOn: Record<Protection, boolean> = {
    "client TLS": client,
    "client certificates": client && has("trusted-ca-file"),
    "client names": client && has("client-cert-allowed-hostname"),
    "client revocations": client && has("client-crl-file"),
    "peer TLS": peer,
    "peer names": peer && (has("peer-cert-allowed-cn") || has("peer-cert-allowed-hostname")),
    "peer revocations": peer && has("peer-crl-file"),
  };
  return names.filter((name) => isOn[name]);
}

/** Throws USAGE if the last start on `data` had a protection that this start does not have. */
export function rejectWeakerRestart(data: string, flags: EtcdFlags, ports: SecuredPorts): void {
  const { hasCert, protections } = readSavedTls(data);
  const current = protectionsOf(flags, ports);
  const dropped = names.filter((name) => protections.includes(name) && !current.includes(name));
  // `proa node start` records a certificate, but no protections.
  if (dropped.length === 0 && hasCert && ports.peerTls === null) dropped.push("peer TLS");
  if (dropped.length === 0) return;
  throw etcdUsageError(
    `The flags omit protections that this member last ran with: ${dropped.join(", ")}`,
    `add ${dropped.map((name) => flagsByProtection[name]).join("; ")}. To drop them, start once with PROA_INSECURE=true`,
  );
}
