/** The step that replaces the CA while some clients cannot renew, and while a forger uses the old CA (rules K4 and K5). */
import { mark } from "../../../../lib/simulation.ts";
import { between, happens, pick, sample } from "../../../run/random_draws.ts";
import { check } from "../../../run/violation.ts";
import { revokeKey } from "./endings.ts";
import type { Worker } from "./fleet.ts";
import type { Forger } from "./forger.ts";
import { longLifetimeMs, type RenewalStage, users } from "./stage.ts";

/** Longer than the cluster waits after the last renewal, so that an early end finds a client that has not renewed. */
const disturbanceMs = 7000;

/** `forger` must have the present CA. Without `overlapMs`, the rotation waits for the clients. */
export async function rotate(stage: RenewalStage, forger: Forger, overlapMs?: number): Promise<void> {
  const { cluster, random, fleet, keys, administrator, revocations } = stage;
  const { cert: ca } = await administrator.readCaFromBackup();
  if (happens(random, 0.7)) await stage.startUnrenewedKey(longLifetimeMs);
  for (const isLasting of [true, false]) {
    const known = fleet.workers.filter(
      ({ key, isKnown }) => isKnown && (key.lifetimeMs === longLifetimeMs) === isLasting,
    );
    for (const worker of sample(random, known, Number(happens(random, 0.8))))
      fleet.disturb(worker, between(random, disturbanceMs, disturbanceMs + 2000));
  }
  // The cluster knows a machine that has asked for a renewal, and otherwise only that some machine has the key.
  const isListed = ({ key, isKnown }: Worker): boolean =>
    keys.isListed(key) && (isKnown || fleet.workers.every((other) => other.key !== key || !other.machine.isWritable));
  const listed = fleet.workers.filter(isListed);
  revocations.onRevoked = () => {
    if (!revocations.endedCas.has(ca)) return;
    const lockedOut = fleet.dependingOn(ca);
    const victim = overlapMs === undefined ? lockedOut.find((worker) => listed.includes(worker)) : undefined;
    check(victim === undefined, "K5", () => `a rotation without a deadline has locked out ${victim?.machine.name}`);
    if (overlapMs !== undefined && lockedOut.length > 0) mark("renewal: deadline locks a client out");
    fleet.stop((worker) => lockedOut.includes(worker));
  };

  stage.leaveFollowerBehind();
  await administrator.rotate(ca, overlapMs, false);
  await forger.seekNewCredentials(pick(random, users));
  await forger.imitate(pick(random, keys.all));
  const ended = keys.all.filter((key) => !keys.isListed(key) || keys.lastExpiryOf(key) < cluster.wallTime());
  for (const key of sample(random, ended, 2)) await forger.reuse(key);

  if (overlapMs === undefined) {
    await revokeHostCopies(stage);
    await revokeAbandonedKeys(stage, forger, ca);
  }
  const describe = (): string => `a rotation does not end; the old CA has signed for ${holdersText(stage, ca)}`;
  await cluster.eventually(() => revocations.endedCas.has(ca), "K5", describe, 60_000);
  await administrator.awaitStatus("end the old CA", ({ previous, waiting_for }) => !previous && !waiting_for.length);
  if (overlapMs === undefined) mark("renewal: old CA ends by itself");
}

/** The forger has presented the certificate of a host, so it counts as the machine of a copy, which nothing renews. */
async function revokeHostCopies({ administrator }: RenewalStage): Promise<void> {
  await administrator.insist("revoke the copies of a host's certificate", async ({ admin }) => {
    const { held_by: holders = [] } = await admin.ca();
    for (const { name, serial } of holders) if (name === "root") await admin.revokeCertificate({ serial });
  });
}

/** A lasting key holds the rotation up if no client renews it, so the operator revokes the key after a while. */
async function revokeAbandonedKeys(stage: RenewalStage, forger: Forger, ca: string): Promise<void> {
  const { cluster, keys, fleet } = stage;
  const abandoned = keys.live.filter((key) => {
    const isRenewed = key.isRenewable && fleet.workers.some((one) => one.key === key && one.machine.isWritable);
    const hasCa = key.certificates.some((cert) => cluster.cryptography.hasSigned(ca, cert));
    return key.lifetimeMs === longLifetimeMs && hasCa && !isRenewed;
  });
  if (abandoned.length === 0) return;
  // For a while, only these keys keep the old CA alive.
  await cluster.until(() => fleet.dependingOn(ca).every(({ key, machine }) => !key.isRenewable || !machine.isWritable));
  await cluster.sleep(disturbanceMs);
  for (const key of abandoned) await revokeKey(stage, forger, key);
  mark("renewal: revocation releases the old CA");
}

function holdersText({ fleet }: RenewalStage, ca: string): string {
  const names = fleet.dependingOn(ca).map(({ machine }) => machine.name);
  return names.length === 0 ? "no running client" : names.join(", ");
}
