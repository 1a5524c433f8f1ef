/** What the steps of the fault "renewals" share: the operator, the clients and the oracle. */
import { ProaError } from "../../../../lib/errors.ts";
import type { Random } from "../../../../lib/random.ts";
import { splitPem } from "../../../../net/tls/pem.ts";
import type { Store } from "../../../../store/mod.ts";
import { between, happens, pick, sample, streamOf } from "../../../run/random_draws.ts";
import { check } from "../../../run/violation.ts";
import { Administrator } from "../administrator.ts";
import { type ConnectionFile, endpointsOf } from "../context_machine.ts";
import { dataKey } from "../intruder.ts";
import type { ManagedCluster } from "../managed_cluster.ts";
import { beginAnyOutage } from "../outages.ts";
import { newestValueIn, Revocations } from "../revocations.ts";
import { Fleet } from "./fleet.ts";
import { Forger } from "./forger.ts";
import { type IssuedKey, IssuedKeys } from "./issued_keys.ts";

export const users = ["ada", "bob"] as const;
export const role = "all keys";
/** Outlasts the run, so that only a renewal or a revocation lets a rotation end. */
export const longLifetimeMs = 3_600_000;

/** The limit for the record of a key on three machines, which is also that of a revocation. */
const recordLengthMax = 1000;

export class RenewalStage {
  readonly random: Random;
  readonly keys: IssuedKeys;
  readonly fleet: Fleet;
  revocations: Revocations;
  administrator: Administrator;
  /** Each key may have a record, and each revocation one more. */
  recordsMax = 0;

  constructor(readonly cluster: ManagedCluster) {
    this.random = streamOf(cluster.plan.seed, "renewals");
    this.keys = new IssuedKeys(cluster);
    this.fleet = new Fleet(cluster, this.keys, this.random);
    [this.revocations, this.administrator] = this.followLog();
  }

  /** The restored cluster has another log, and new certificates on its hosts. */
  onRestore(): void {
    this.cluster.entryListeners.clear();
    [this.revocations, this.administrator] = this.followLog();
  }

  /** `proa context export --for`. */
  async issue(request: Partial<Omit<IssuedKey, "key" | "certificates">>): Promise<[IssuedKey, ConnectionFile]> {
    const { cluster, random } = this;
    const { user = pick(random, users), lifetimeMs = 1000 * random.integer(12, 16), isRenewable = true } = request;
    const key = cluster.cryptography.newPrivateKey();
    const publicKey = cluster.cryptography.publicKeyOf(key);
    const body = { user, public_key: publicKey, lifetime_ms: lifetimeMs, renewable: isRenewable };
    this.recordsMax += 2;
    const { certificate: cert, ca } = await this.administrator.insist(`issue ${publicKey} to ${user}`, ({ admin }) =>
      admin.issueCertificate(body),
    );
    const issued = { key, user, lifetimeMs, isRenewable, certificates: splitPem(cert).slice(0, 1) };
    this.keys.add(issued);
    return [issued, { endpoints: endpointsOf(cluster.members), ca, cert, key }];
  }

  /** The key is not renewable, or its only machine cannot write its context. */
  async startUnrenewedKey(lifetimeMs: number): Promise<void> {
    const isRenewable = happens(this.random, 0.6);
    const [key, file] = await this.issue({ isRenewable, lifetimeMs });
    this.fleet.start(key, file, { isWritable: !isRenewable });
  }

  /** The holder of the disk of a member, as it is now. */
  async newForger(): Promise<Forger> {
    const { cluster, administrator } = this;
    const ca = await administrator.readCaFromBackup();
    const disk = await administrator.insist("copy a disk", ({ host }) =>
      host.node?.rules(0).revision === this.revocations.policyRevision
        ? Promise.resolve({ ca, host, rules: host.node.rules(0) })
        : Promise.reject(new ProaError("NO_LEADER", "the node is behind")),
    );
    return new Forger(cluster, this.keys, disk);
  }

  /** Usually a follower misses the next entries, while clients still reach it. */
  leaveFollowerBehind(): void {
    const { cluster, random } = this;
    const followers = cluster.members.filter((host) => host !== cluster.leader && !cluster.switchedOff.has(host));
    const durationMs = between(random, 500, 2000);
    for (const host of sample(random, followers, Number(happens(random, 0.8))))
      beginAnyOutage(cluster, random, host, durationMs);
    this.fleet.allowForFault(durationMs);
  }

  /** Changes the key that clients watch. */
  write(): Promise<unknown> {
    return this.administrator.insist("write", ({ library }) => library.put(dataKey, this.revocations.newValue()));
  }

  /** All values that are written from now on have at least this number. */
  nextValue(): number {
    return newestValueIn(this.revocations.newValue());
  }

  private followLog(): [Revocations, Administrator] {
    const { cluster } = this;
    const revocations = new Revocations(cluster);
    cluster.entryListeners.add((store) => this.checkRecords(store));
    return [revocations, new Administrator(cluster, revocations, this.random)];
  }

  /** The only check that reads the records, and it reads only their size (rule K7). */
  private checkRecords({ records }: Store): void {
    const ofClients = records.list("certificate/").filter(({ value }) => !value.includes('"host":'));
    const { length } = ofClients;
    check(length <= this.recordsMax, "K7", () => `${length} records describe ${this.recordsMax / 2} keys`);
    for (const { name, value } of ofClients)
      check(value.length <= recordLengthMax, "K7", () => `the record ${name} has grown to ${value}`);
  }
}
