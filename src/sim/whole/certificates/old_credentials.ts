/** The credentials that the holder of a disk or a backup has, or can make with the CA key and the token secret in it. */
import { writeToken } from "../../../auth/tokens.ts";
import type { Rules } from "../../../auth/rules.ts";
import type { KeyPair } from "../../../net/tls/issue.ts";
import { memberSubject } from "../../../net/tls/member_certificate.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { Host } from "../../world/host.ts";
import type { ManagedCluster } from "./managed_cluster.ts";
import { materialIn } from "./node_tls.ts";
import type { Revocation, Revocations } from "./revocations.ts";

export interface OldCredentials {
  readonly name: string;
  readonly pair?: KeyPair;
  readonly token?: string;
  /** The node that the certificate names. */
  readonly nodeId?: NodeId;
  /** Undefined while the credentials are valid. */
  readonly revocation: () => Revocation | undefined;
}

/** The credentials that end with the CA `ca`. */
export function credentialsOfCa(
  cluster: ManagedCluster,
  { endedCas }: Revocations,
  ca: KeyPair,
  rules: Rules,
): readonly OldCredentials[] {
  const { cryptography, clusterId, machines } = cluster;
  const revocation = (): Revocation | undefined => endedCas.get(ca.cert);
  const root = cryptography.issue(ca.key, "client", { commonName: "root" });
  const token = tokenOf(cluster, "node", rules);
  // The last id belongs to no machine.
  const nodes = [...cluster.ids, machines.length + 1].map((id) => {
    const pair = cryptography.issue(ca.key, "node", memberSubject({ id, clusterId }, [`n${id}`]));
    return { name: `an old certificate of n${id}`, pair, token, nodeId: id, revocation };
  });
  return [
    { name: "an old client certificate", pair: root, revocation },
    { name: "an old access token", token: tokenOf(cluster, "user", rules), revocation },
    ...nodes,
  ];
}

/** A cluster that is restored from a backup has the same CA and node ids, but another cluster id. */
export function credentialsOfRestoredNode(
  cluster: ManagedCluster,
  id: NodeId,
  ca: KeyPair,
  rules: Rules,
): OldCredentials {
  return {
    name: `n${id} of a restored backup`,
    pair: cluster.cryptography.issue(ca.key, "node", memberSubject({ id, clusterId: "restored" }, [`n${id}`])),
    token: tokenOf(cluster, "node", rules),
    nodeId: id,
    revocation: () => ({
      invariant: "U17",
      reason: "it belongs to another cluster",
      firstValueAt: () => 0,
      binds: () => true,
    }),
  };
}

/** The certificate on the disk of `host`, which ends with its membership. */
export function credentialsOfMember(
  cluster: ManagedCluster,
  { removals }: Revocations,
  host: Host,
  rules: Rules,
): OldCredentials {
  return {
    name: `the disk of n${host.id}`,
    pair: materialIn(cluster.pkiOf(host), "node"),
    token: tokenOf(cluster, "node", rules),
    nodeId: host.id,
    revocation: () => removals.get(host.id),
  };
}

function tokenOf({ clusterId }: ManagedCluster, kind: "node" | "user", { secret, users }: Rules): string {
  const since = users.get("root")?.since ?? 0;
  return writeToken({ kind, name: "root", since, expiresAt: 2 ** 42 }, { secret, clusterId });
}
