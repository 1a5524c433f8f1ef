/**
 * The fault "renewals": clients renew short certificates through their contexts. Meanwhile an operator revokes keys, removes
 * users, replaces a host, rotates the CA and restores a backup, and a forger asks for successors.
 */
import { requestOf } from "../../../../api/build_request.ts";
import { mark } from "../../../../lib/simulation.ts";
import { defaultSpace } from "../../../../wire/mod.ts";
import { startFaults } from "../../../faults/start_faults.ts";
import type { Plan } from "../../../run/plan.ts";
import { between, happens, pick, sample, shuffled } from "../../../run/random_draws.ts";
import { check } from "../../../run/violation.ts";
import { healthyConditions } from "../../../world/network.ts";
import { wholeFaults } from "../../faults.ts";
import { forbiddenPrefix } from "../intruder.ts";
import { ManagedCluster } from "../managed_cluster.ts";
import { rotationPlanOf } from "../rotations.ts";
import { addUser, expireKey, removeHost, removeUser, revokeKey } from "./endings.ts";
import type { Forger } from "./forger.ts";
import type { IssuedKey } from "./issued_keys.ts";
import { restoreCluster } from "./restore.ts";
import { rotate } from "./rotation.ts";
import { longLifetimeMs, role, RenewalStage, users } from "./stage.ts";

type Step = (stage: RenewalStage, forger: Forger) => Promise<void>;

/** Three members and a spare. The fault "rotations" covers the other spaces. */
export class RenewalCluster extends ManagedCluster {
  override readonly space = defaultSpace;

  constructor(plan: Plan, write: ((line: string) => void) | null) {
    super({ ...rotationPlanOf(plan), joiners: 3 }, write);
  }
}

const steps: Readonly<Record<string, Step>> = {
  "revoke a key": (stage, forger) => revokeKey(stage, forger, keyInUse(stage)),
  "remove a user": (stage, forger) => removeUser(stage, forger, keyInUse(stage)),
  "let a key expire": expireKey,
  "replace a host": replaceHost,
  "rotate the CA": (stage, forger) => rotate(stage, forger),
  "rotate the CA with a deadline": (stage, forger) => rotate(stage, forger, pick(stage.random, [0, 3000])),
  "restore a backup": restoreBackup,
};

export async function runRenewals(cluster: RenewalCluster): Promise<void> {
  const stage = new RenewalStage(cluster);
  const { random, fleet, keys } = stage;
  await setUp(stage);
  const drawn = shuffled(random, Object.entries(steps)).slice(0, 4);
  const faulty = pick(random, drawn)[0];
  for (const [name, step] of drawn) {
    await replenish(stage);
    for (const worker of sample(random, fleet.workers, Number(happens(random, 0.3))))
      fleet.disturb(worker, between(random, 2000, 8000));
    await cluster.sleep(between(random, 0, 7000));
    const forger = await stage.newForger();
    await forger.imitate(pick(random, keys.all));
    cluster.trace.note(name.length, () => `step: ${name}`);
    // A restore needs every machine to be down.
    const faults = name === faulty && step !== restoreBackup ? injectFaults(stage, step) : null;
    await step(stage, forger);
    await faults;
  }
  await fleet.checkRecovery();
  fleet.stop(() => true);
  const { items } = await stage.administrator.insist("list the keys", ({ library }) =>
    library.range({ prefix: forbiddenPrefix }),
  );
  check(items.length === 0, "K3", () => `certificates that had ended have written ${items.length} keys`);
}

async function setUp(stage: RenewalStage): Promise<void> {
  const { cluster, administrator } = stage;
  await administrator.initialize();
  for (const host of cluster.machines.slice(1, -1)) await administrator.addHost(host);
  const rights = [{ access: "readwrite", start: "" } as const];
  await administrator.insist("add a role", ({ admin }) => admin.addRole({ name: role, rights }));
  for (const user of users) await addUser(stage, user);
  await stage.write();
}

/** Keeps one lasting and one short key in use, each on several machines. Sometimes it adds a key that is never renewed. */
async function replenish(stage: RenewalStage): Promise<void> {
  const { random, fleet } = stage;
  for (const isLasting of [true, false]) {
    const renewed = fleet.workers.filter(({ key, machine }) => key.isRenewable && machine.isWritable);
    if (renewed.some(({ key }) => (key.lifetimeMs === longLifetimeMs) === isLasting)) continue;
    const [key, file] = await stage.issue(isLasting ? { lifetimeMs: longLifetimeMs } : {});
    for (let left = random.integer(1, 2); left > 0; left--) fleet.start(key, file, { isWritable: true });
    if (happens(random, 0.2)) fleet.start(key, file, { isWritable: false });
  }
  if (happens(random, 0.2)) await stage.startUnrenewedKey(6000);
}

/** Usually a key that has been renewed. */
function keyInUse({ random, fleet, keys }: RenewalStage): IssuedKey {
  const used = fleet.workers.map(({ key }) => key).filter((key) => keys.isListed(key));
  const renewed = used.filter(({ certificates }) => certificates.length > 1);
  return pick(random, [renewed, used, keys.all].find(({ length }) => length > 0) ?? []);
}

async function injectFaults({ cluster, fleet }: RenewalStage, step: Step): Promise<void> {
  const { plan } = cluster;
  // A host whose request to join has timed out gets the next id, which a simulated machine cannot take.
  if (step === replaceHost) await cluster.until(() => cluster.host(cluster.machines.length).node !== null);
  const faults = wholeFaults(() => undefined);
  const endFaults = startFaults(cluster, plan, faults);
  // A machine that has crashed stays down for up to four election timeouts.
  if (plan.faults.size > 0) fleet.allowForFault(plan.faultsMs + 4 * plan.limits.electionTimeoutMs);
  await cluster.sleep(plan.faultsMs);
  endFaults();
  cluster.network.conditions = healthyConditions(plan.delayMs);
}

async function replaceHost(stage: RenewalStage, forger: Forger): Promise<void> {
  const { cluster } = stage;
  const leaving = pick(stage.random, cluster.members);
  await stage.administrator.addHost(cluster.host(cluster.machines.length));
  await removeHost(stage, forger, leaving);
}

/** The restore forgets one key and one revocation, and keeps an earlier revocation. */
async function restoreBackup(stage: RenewalStage, forger: Forger): Promise<void> {
  const { cluster, random, keys, fleet } = stage;
  const revoked = happens(random, 0.5) ? keyInUse(stage) : null;
  if (revoked !== null) await revokeKey(stage, forger, revoked);
  const { body: backup } = await stage.administrator.insist("save a backup", ({ session, host }) =>
    session.http(host, requestOf("GET /v1/snapshot", {})),
  );
  const history = keys.save();
  const [, unknown] = await stage.issue({ lifetimeMs: 6000 });
  const revived = keyInUse(stage);
  await revokeKey(stage, forger, revived);
  await cluster.sleep(between(random, 2000, 4000));

  fleet.allowForFault(2000);
  await restoreCluster(cluster, backup);
  keys.restore(history);
  stage.onRestore();
  await stage.write();
  await forger.renew(unknown);
  keys.allowForLostRenewals(); // the cluster has done so at that request, or earlier
  if (revoked !== null) await forger.reuse(revoked);
  if (keys.live.includes(revived)) await revokeKey(stage, forger, revived);
  mark("renewal: cluster restored");
}
