/** The steps that end access: a revocation, the removal of a user or a host, and an expiry (rules K1 and K3). */
import { asProaError, ProaError } from "../../../../lib/errors.ts";
import { mark } from "../../../../lib/simulation.ts";
import type { KeyPair } from "../../../../net/tls/issue.ts";
import { between, happens, pick } from "../../../run/random_draws.ts";
import type { Host } from "../../../world/host.ts";
import { ContextMachine } from "../context_machine.ts";
import { Intruder } from "../intruder.ts";
import { materialIn } from "../node_tls.ts";
import { planLostLeader } from "../outages.ts";
import type { Revocation } from "../revocations.ts";
import type { Forger } from "./forger.ts";
import type { IssuedKey } from "./issued_keys.ts";
import { longLifetimeMs, role, type RenewalStage } from "./stage.ts";

/** Revokes a key by the number or the file of any of its certificates, while a thief uses and renews another one. */
export async function revokeKey(stage: RenewalStage, forger: Forger, key: IssuedKey): Promise<void> {
  const { cluster, random, keys } = stage;
  const valid = key.certificates.filter((cert) => keys.expiryOf(cert) > cluster.wallTime() + 2000);
  const stolen = { key: key.key, cert: pick(random, valid.length > 0 ? valid : key.certificates) };
  const dueAt = keys.expiryOf(stolen.cert) - key.lifetimeMs / 2;
  if (key.lifetimeMs < longLifetimeMs) await sleepUntil(stage, dueAt);
  const thief = await Thief.begin(stage, stolen, cluster.members);
  const revoked = Promise.withResolvers<null>();
  const late = forger.renewLater(stolen, pick(random, cluster.members), revoked.promise);
  if (happens(random, 0.5)) await forger.reuse(key);
  // A node can repeat a recent renewal without a write, so only its read keeps it from missing the revocation.
  await forger.renew(stolen);

  const certificate = pick(random, key.certificates);
  const serial = cluster.cryptography.identityOf(certificate)?.serial ?? "";
  const request = happens(random, 0.4) ? { certificate } : { serial };
  if (certificate !== stolen.cert) mark("renewal: revocation by another certificate of the key");
  if (happens(random, 0.8)) stage.leaveFollowerBehind();
  else {
    planLostLeader(cluster, between(random, 1000, 2000));
    stage.fleet.allowForFault(2000);
  }
  stage.fleet.stop((worker) => worker.key === key);
  cluster.timeline.after(between(random, 0, 10 * cluster.plan.delayMs), () => cluster.spawn(forger.renew(stolen)));
  const isRevoked = await stage.administrator.insist(`revoke the certificate ${serial}`, ({ admin }) =>
    admin.revokeCertificate(request).then(
      () => true,
      (error: unknown) => (keys.live.includes(key) ? Promise.reject(asProaError(error)) : false),
    ),
  );
  const reason = `the certificate ${serial} of the same key was revoked`;
  if (isRevoked) keys.end(key, reason);
  revoked.resolve(null);
  if (isRevoked) await Promise.all([thief.end(reason), forger.renew(stolen), forger.reuse(key), late]);
}

/** Removes a user, and adds a new user of that name. */
export async function removeUser(stage: RenewalStage, forger: Forger, key: IssuedKey): Promise<void> {
  const { cluster, keys, administrator } = stage;
  const { user } = key;
  const stolen = { key: key.key, cert: key.certificates.at(-1) ?? "" };
  const thief = await Thief.begin(stage, stolen, cluster.members);
  stage.leaveFollowerBehind();
  stage.fleet.stop((worker) => worker.key.user === user);
  cluster.spawn(forger.renew(stolen));
  let attempts = 0;
  await administrator.insist(`remove ${user}`, ({ admin }) => {
    attempts++;
    return admin.removeUser(user).catch(ignore("NOT_FOUND"));
  });
  const reason = `the user ${user} was removed`;
  for (const one of keys.all) if (one.user === user) keys.end(one, reason);
  await Promise.all([thief.end(reason), forger.renew(stolen)]);
  // An attempt that is still on its way would remove the new user.
  if (attempts > 1) await cluster.sleep(cluster.plan.faultsMs + 2000);
  await addUser(stage, user);
  await Promise.all([thief.intrude(), forger.renew(stolen), forger.reuse(key)]);
  mark("renewal: name of a removed user reused");
}

export async function addUser({ administrator }: RenewalStage, name: string): Promise<void> {
  await administrator.insist(`add ${name}`, async ({ admin }) => {
    const { users } = await admin.users();
    if (!users.some((user) => user.name === name)) await admin.addUser({ name, password: null, roles: [role] });
  });
}

/** Removes a member, whose certificate of root a thief has copied. */
export async function removeHost(stage: RenewalStage, forger: Forger, host: Host): Promise<void> {
  const { cluster } = stage;
  const stolen = materialIn(cluster.pkiOf(host), "root");
  const others = cluster.members.filter((one) => one !== host);
  const thief = await Thief.begin(stage, stolen, others);
  await stage.administrator.removeHost(host);
  await Promise.all([thief.end(`n${host.id} was removed`), forger.renew(stolen)]);
  cluster.retire(host);
  mark("renewal: host replaced");
}

/** Lets a certificate expire while it has open streams and holds a lock. Its key may have a later certificate. */
export async function expireKey(stage: RenewalStage, forger: Forger): Promise<void> {
  const { cluster, random, keys } = stage;
  const [key, file] = await stage.issue({ lifetimeMs: 4000 });
  const expiresAt = keys.expiryOf(key.certificates[0] ?? "");
  const expiry = sleepUntil(stage, expiresAt);
  const late = cluster.members.map((host) => forger.renewLater(file, host, expiry));
  const job = new ContextMachine(cluster, `job ${cluster.clients.length}`, file, { isWritable: false });
  const client = job.connect();
  const lock = await client.lock(job.name, { ttlMs: 3000, timeoutMs: 1000 }).catch(asProaError);
  const thief = await Thief.begin(stage, file, cluster.members);
  await sleepUntil(stage, expiresAt - 1500);
  await forger.impersonate(key);
  if (happens(random, 0.5)) await forger.renew(file);

  await expiry;
  await Promise.all([thief.end("its certificate has expired"), ...late]);
  if (!(lock instanceof ProaError)) {
    const isLost = (): boolean => lock.lost.aborted;
    await cluster.eventually(isLost, "K3", () => "a client with an expired certificate keeps its lock", 3100);
    mark("renewal: lock of an expired certificate lost");
  }
  client.close();
  await sleepUntil(stage, keys.lastExpiryOf(key));
  await forger.reuse(key);
}

/** Resolves just after `time`. */
function sleepUntil({ cluster }: RenewalStage, time: number): Promise<void> {
  return cluster.sleep(Math.max(0, time + 1 - cluster.wallTime()));
}

function ignore(code: ProaError["code"]): (error: unknown) => void {
  return (error) => {
    if (asProaError(error).code !== code) throw error;
  };
}

/** Uses a certificate on several nodes, before and after its end. */
class Thief {
  private readonly intruders: readonly Intruder[];
  private revocation: Revocation | undefined;

  private constructor(
    private readonly stage: RenewalStage,
    pair: KeyPair,
    hosts: readonly Host[],
  ) {
    const credentials = { name: "a stolen certificate", pair, revocation: () => this.revocation };
    this.intruders = hosts.map((host) => new Intruder(stage.cluster, credentials, host));
  }

  static async begin(stage: RenewalStage, pair: KeyPair, hosts: readonly Host[]): Promise<Thief> {
    const thief = new Thief(stage, pair, hosts);
    for (const intruder of thief.intruders) intruder.openStreams();
    await stage.write();
    return thief;
  }

  /** A node must deny the certificate once it has all entries that are applied anywhere now. */
  end(reason: string): Promise<void> {
    const { appliedIndex } = this.stage.cluster.ledger;
    const firstValue = this.stage.nextValue();
    const binds = ({ node }: Host): boolean => node !== null && node.view(0).appliedIndex >= appliedIndex;
    this.revocation = { invariant: "K3", reason, firstValueAt: () => firstValue, binds };
    return this.intrude();
  }

  async intrude(): Promise<void> {
    const attempts = this.intruders.map((intruder) => intruder.sendLinearizable());
    for (const intruder of this.intruders) if (intruder.host.isUp) intruder.sendRequests(2);
    await Promise.all([...attempts, this.stage.write()]);
  }
}
