/** The operator revokes single client certificates, while nodes miss that and the holders keep using them (U21). */
import type { Json } from "../../../api/types.ts";
import type { Random } from "../../../lib/random.ts";
import { splitPem } from "../../../net/tls/pem.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { between, happens, pick, sample } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import type { Host } from "../../world/host.ts";
import { makesEveryWrite } from "../plan.ts";
import type { Administrator } from "./administrator.ts";
import type { Intruder } from "./intruder.ts";
import type { ManagedCluster } from "./managed_cluster.ts";
import { materialIn } from "./node_tls.ts";
import type { OldCredentials } from "./old_credentials.ts";
import { beginAnyOutage, planLostLeader } from "./outages.ts";
import type { Revocations } from "./revocations.ts";

export interface RevocationStage {
  readonly cluster: ManagedCluster;
  readonly administrator: Administrator;
  readonly revocations: Revocations;
  readonly random: Random;
  readonly addIntruder: (credentials: OldCredentials, host: Host) => Intruder;
  /** Changes the key that intruders watch. */
  readonly write: () => Promise<unknown>;
}

/** Revokes a certificate of root, whose other certificates must keep working. */
export async function revokeClient(stage: RevocationStage): Promise<void> {
  const { cluster, administrator, revocations, random } = stage;
  const ca = await administrator.readCaFromBackup();
  const pair = cluster.cryptography.issue(ca.key, "client", { commonName: "root" });
  const serial = cluster.cryptography.identityOf(pair.cert)?.serial ?? "";
  const isListed = makesEveryWrite(cluster.plan) || happens(random, 0.5);
  if (isListed)
    await administrator.insist("add a certificate", ({ admin }) => admin.addCertificate({ certificate: pair.cert }));
  const credentials = { name: "a client certificate", pair, revocation: () => revocations.certificates.get(serial) };
  const intruders = cluster.members.map((host) => stage.addIntruder(credentials, host));
  for (const intruder of intruders) if (happens(random, 0.7)) intruder.openStreams();
  await stage.write();

  const followers = cluster.members.filter((host) => host !== cluster.leader);
  if (happens(random, 0.3)) planLostLeader(cluster, between(random, 1000, 2000));
  else
    for (const host of sample(random, followers, 1)) beginAnyOutage(cluster, random, host, between(random, 300, 1500));
  const byFile = { certificate: pair.cert };
  await revoke(stage, serial, pick(random, [isListed ? { serial } : byFile, byFile]));
  for (let round = 0; round < 2; round++) {
    // While `default` has no leader, the other spaces continue under the policy that they know.
    const isBinding = cluster.space === defaultSpace || cluster.up.every(({ node }) => node?.view(0).leader !== null);
    const attempts = isBinding ? intruders.map((intruder) => intruder.sendLinearizable()) : [];
    for (const intruder of intruders) if (intruder.host.isUp) intruder.sendRequests(2);
    await Promise.all([...attempts, stage.write()]);
  }
  await checkListed(stage, serial);
}

/** Revokes the certificate of root on a host, of which `proa context export` has made a copy. */
export async function revokeHostCertificate(stage: RevocationStage): Promise<void> {
  const { cluster, administrator, random } = stage;
  const host = pick(random, cluster.members);
  const pki = cluster.pkiOf(host);
  const { cert, key } = materialIn(pki, "root");
  const [certificate = ""] = splitPem(cert);
  const { serial, until } = cluster.cryptography.identityOf(certificate) ?? {};
  const { ca } = await administrator.insist("show the CA", ({ admin }) => admin.ca());
  // The host may be behind, and a short lifetime may end before the revocation.
  const isLasting = until !== undefined && until.getTime() > cluster.wallTime() + 3_600_000;
  if (serial === undefined || !isLasting || !cluster.cryptography.hasSigned(ca, certificate)) return;
  await revoke(stage, serial, { certificate });
  const isReplaced = (): boolean => pki.read("root.key") !== key && pki.read("root.crt") !== cert;
  // A removal whose outcome was unknown may take effect late.
  const hasLeft = (): boolean => !cluster.members.includes(host);
  await cluster.eventually(
    () => isReplaced() || hasLeft(),
    "U21",
    () => `n${host.id} keeps a revoked certificate or its key`,
  );
  if (hasLeft()) return;
  administrator.reconnect(host);
  await administrator.insist(`use the new certificate on n${host.id}`, () => administrator.contextOn(host).admin.ca());
}

async function revoke(
  { administrator, revocations }: RevocationStage,
  serial: string,
  request: Json<"certificateRevocation">,
): Promise<void> {
  await administrator.insist(`revoke the certificate ${serial}`, ({ admin }) => admin.revokeCertificate(request));
  check(revocations.certificates.has(serial), "U21", () => `the revocation of ${serial} is not in the log`);
}

async function checkListed({ administrator }: RevocationStage, serial: string): Promise<void> {
  const { certificates } = await administrator.insist("list the certificates", ({ admin }) => admin.certificates());
  const listed = certificates.filter((one) => one.serial === serial);
  const isRevoked = listed.length === 1 && listed[0]?.revoked_at !== null;
  check(isRevoked, "U21", () => `the list does not show the certificate ${serial} once, as revoked`);
}
