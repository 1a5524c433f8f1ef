/**
 * The fault "rotations": a cluster with its own CA is set up, replaces its CA once or twice, adds and removes nodes,
 * and revokes client certificates, while nodes fail and intruders present old credentials. The cluster is separate from
 * that of the other clients of a seed, whose checks do not allow for the connections and tokens that a rotation ends.
 */
import type { Rules } from "../../../auth/rules.ts";
import { asProaError, ProaError } from "../../../lib/errors.ts";
import type { Random } from "../../../lib/random.ts";
import type { KeyPair } from "../../../net/tls/issue.ts";
import { defaultSegmentLimits } from "../../../storage/mod.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { startFaults } from "../../faults/start_faults.ts";
import type { FaultName, Plan } from "../../run/plan.ts";
import { between, happens, pick, sample, streamOf } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import type { Host } from "../../world/host.ts";
import { healthyConditions } from "../../world/network.ts";
import { wholeFaults } from "../faults.ts";
import { Administrator } from "./administrator.ts";
import { makesEveryWrite } from "../plan.ts";
import { revokeClient, revokeHostCertificate } from "./client_revocations.ts";
import { dataKey, forbiddenPrefix, Intruder } from "./intruder.ts";
import type { ManagedCluster } from "./managed_cluster.ts";
import {
  credentialsOfCa,
  credentialsOfMember,
  credentialsOfRestoredNode,
  type OldCredentials,
} from "./old_credentials.ts";
import { planMissedEnd, planOutage, planWriteFailure } from "./outages.ts";
import { Revocations } from "./revocations.ts";

/** The faults of the seed that also strike this cluster. */
const sharedFaults: readonly FaultName[] = [
  "loss",
  "delays",
  "partitions",
  "one-way",
  "bridges",
  "flapping",
  "crashes",
  "kills",
  "stops",
  "pauses",
  "slow-disk",
  "slow-replays",
  "transfers",
  "lags",
];
const longOverlapMs = 3_600_000;

/** The cluster begins with one node, and grows to three or four. One more machine may join during a rotation. */
export function rotationPlanOf(plan: Plan): Plan {
  const faults = new Map([...plan.faults].filter(([name]) => sharedFaults.includes(name)));
  const limits = { ...plan.limits, electionTimeoutMs: 600, heartbeatMs: 190 };
  const values = { ...plan.values, limits: defaultSegmentLimits };
  return { ...plan, nodes: 1, joiners: plan.nodes > 3 ? 4 : 3, faults, limits, values };
}

export class Rotations {
  private readonly random: Random;
  private readonly revocations: Revocations;
  private readonly administrator: Administrator;
  private readonly intruders: Intruder[] = [];
  /** The private keys that the disks had before a rotation. */
  private readonly oldKeys = new Set<string | null>();
  private readonly spare: Host;
  private mayJoin = true;

  constructor(private readonly cluster: ManagedCluster) {
    this.random = streamOf(cluster.plan.seed, "rotations");
    this.revocations = new Revocations(cluster);
    this.administrator = new Administrator(cluster, this.revocations, this.random);
    this.spare = cluster.host(cluster.machines.length);
  }

  async run(): Promise<void> {
    const { cluster, random } = this;
    const { plan, timeline } = cluster;
    await this.setUp();
    this.revocations.onRevoked = () => timeline.after(0, () => this.onRevoked());
    cluster.onListening = (host) => this.onListening(host);
    const endFaults = startFaults(
      cluster,
      plan,
      wholeFaults(() => undefined),
    );
    timeline.after(plan.faultsMs, () => {
      endFaults();
      cluster.network.conditions = healthyConditions(plan.delayMs);
    });
    for (let left = pick(random, [1, 2, 2]); left > 0; left--) {
      if (happens(random, 0.1)) await this.removeNode();
      await this.revokeCertificates();
      await this.rotate();
    }
    await this.checkCompletion();
    if (cluster.membership.retired.length === 0) await this.removeNode();
    const { items } = await this.administrator.insist("list the keys", ({ library }) =>
      library.range({ prefix: forbiddenPrefix }),
    );
    check(items.length === 0, "U16", () => `credentials that had ended have written ${items.length} keys`);
  }

  private async setUp(): Promise<void> {
    const { cluster, random, administrator } = this;
    await administrator.initialize();
    const { id, token } = await administrator.createJoinToken();
    let voters = 1;
    for (const host of cluster.machines.slice(1, -1)) {
      const wantsPromotion = happens(random, 0.85);
      if (wantsPromotion) voters++;
      await administrator.insist(`join n${host.id}`, () => administrator.join(host, token, { wantsPromotion }));
    }
    const haveJoined = (): boolean =>
      cluster.membership.voters.length === voters && cluster.hosts.every((host) => cluster.pkiOf(host).has("root.crt"));
    await cluster.eventually(haveJoined, "U19", () => "a node has not finished joining");
    const { tokens } = await administrator.insist("list the join tokens", ({ library }) => library.admin.joinTokens());
    const isListed = tokens.some((one) => one.id === id && !one.expired);
    check(isListed, "U1", () => "a valid join token is not listed");
    if (makesEveryWrite(cluster.plan) || happens(random, 0.15)) {
      await administrator.insist("revoke the join token", ({ admin }) => admin.revokeJoinToken(id));
      await this.checkEndedToken(token);
    }
    if (cluster.space !== defaultSpace) {
      const some = sample(random, cluster.membership.voters, random.integer(1, 2));
      const space = { name: cluster.space, voters: pick(random, [null, some, some, some]) };
      await administrator.insist("create a space", ({ admin }) => admin.createSpace(space));
    }
    if (happens(random, 0.5)) await administrator.insist("disable users", ({ admin }) => admin.setAuth(false));
    await this.write();
  }

  private async revokeCertificates(): Promise<void> {
    const { cluster, administrator, revocations } = this;
    const addIntruder = this.addIntruder.bind(this);
    const stage = { cluster, administrator, revocations, random: this.random, addIntruder, write: () => this.write() };
    if (administrator.leftOut.size > 0) return;
    if (makesEveryWrite(cluster.plan) || happens(this.random, 0.4)) await revokeClient(stage);
    if (happens(this.random, 0.2)) await revokeHostCertificate(stage);
  }

  private async rotate(): Promise<void> {
    const { cluster, random, administrator } = this;
    const ca = await administrator.readCaFromBackup();
    const isForced = happens(random, 0.3);
    // A forced rotation may leave the same nodes out again.
    if (!isForced || happens(random, 0.5)) administrator.copyCa(ca.cert);
    const victims = sample(random, cluster.members, pick(random, [0, 0, 1, 1, 1, 2]));
    const followers = cluster.members.filter((host) => host !== cluster.leader);
    const late = sample(random, followers, Number(happens(random, 0.85)));
    await this.leak(ca, [...victims, ...late]);
    for (const host of late) planMissedEnd(cluster, random, host);
    for (const host of victims) planOutage(cluster, random, host, between(random, 1000, 2000) + (isForced ? 2000 : 0));
    if (happens(random, 0.5)) planWriteFailure(cluster, random, pick(random, cluster.members));

    const overlapMs = pick(random, [0, 0, 1000, longOverlapMs]);
    await administrator.rotate(ca.cert, overlapMs, isForced);
    if (happens(random, 0.15)) await this.addNode();
    if (happens(random, 0.15)) await this.removeNode();
    let token: string | null = null;
    if (overlapMs === longOverlapMs) {
      if (!isForced) await administrator.awaitStatus("begin the overlap", (status) => status.waiting_for.length === 0);
      if (isForced) await administrator.rotate(ca.cert, undefined, isForced); // otherwise a repeated command sends nothing
      await cluster.sleep(between(random, 0, 500));
      await this.writeWithNewCertificate(ca);
      ({ token } = await administrator.createJoinToken());
      await administrator.rotate(ca.cert, 0, isForced);
    }
    const status = await administrator.awaitStatus("end the old CA", ({ previous }) => previous === null);
    check(
      this.revocations.endedCas.has(ca.cert),
      "U18",
      () => "a rotation is reported as complete, but the old CA has not ended",
    );
    for (const id of status.missed_by) {
      administrator.leftOut.add(cluster.host(id));
      const isReported = status.exposed_to.includes(id) || !this.revocations.certified.includes(id);
      check(isReported, "U18", () => `n${id} was left out with the key of the new CA, which the status omits`);
    }
    if (token !== null) await this.checkEndedToken(token);
  }

  private async checkEndedToken(token: string): Promise<void> {
    const error = await this.administrator.join(this.spare, token).catch(asProaError);
    check(error instanceof ProaError, "U16", () => "a join token that has ended has got a certificate");
  }

  /** Hands the CA to new intruders. They open streams to the nodes that will fail. */
  private async leak(ca: KeyPair, victims: readonly Host[]): Promise<void> {
    const { cluster, random } = this;
    const rules = await this.currentRules();
    for (const host of cluster.hosts)
      for (const file of ["ca.key", "node.key", "root.key"] as const) this.oldKeys.add(cluster.pkiOf(host).read(file));
    for (const credentials of credentialsOfCa(cluster, this.revocations, ca, rules)) {
      for (const host of cluster.machines) {
        const intruder = this.addIntruder(credentials, host);
        if (happens(random, victims.includes(host) && credentials.nodeId === undefined ? 0.8 : 0.03))
          intruder.openStreams();
      }
    }
    this.addIntruder(
      credentialsOfRestoredNode(cluster, pick(random, cluster.ids), ca, rules),
      pick(random, cluster.members),
    ).sendRequests(1);
    await this.write();
  }

  private async addNode(): Promise<void> {
    const { administrator } = this;
    if (!this.mayJoin) return;
    this.mayJoin = false;
    await administrator.join(this.spare, (await administrator.createJoinToken()).token).catch(asProaError);
  }

  /** The removed node keeps running. */
  private async removeNode(): Promise<void> {
    const { cluster, random, administrator } = this;
    if (cluster.members.length < 3 || administrator.leftOut.size > 0) return;
    const leaving = pick(random, cluster.members);
    const credentials = credentialsOfMember(cluster, this.revocations, leaving, await this.currentRules());
    const others = cluster.members.filter((host) => host !== leaving);
    for (const host of sample(random, others, random.integer(1, 2))) this.addIntruder(credentials, host).openStreams();
    await this.write();
    cluster.trace.note(leaving.id, () => `operator: remove n${leaving.id}`);
    await administrator.pickContext().admin.removeMember(leaving.id).catch(asProaError);
    await this.write();
    for (const intruder of this.intruders) if (intruder.credentials === credentials) this.intrude(intruder, 2);
    await this.write();
  }

  /** Every member returns, serves its administrator, and keeps nothing of an old CA. */
  private async checkCompletion(): Promise<void> {
    const { cluster, administrator } = this;
    const ca = await administrator.readCaFromBackup();
    administrator.copyCa(ca.cert);
    await administrator.awaitStatus(
      "get all members to confirm",
      (status) => status.waiting_for.length + status.missed_by.length === 0,
    );
    for (const host of cluster.members) {
      const pki = cluster.pkiOf(host);
      check(
        pki.read("ca.crt") === ca.cert,
        "U18",
        () => `n${host.id} has confirmed the end of a CA that it still trusts`,
      );
      for (const file of ["ca.key", "node.key", "root.key"] as const)
        check(!this.oldKeys.has(pki.read(file)), "U16", () => `n${host.id} has kept the ${file} of an old disk`);
    }
    const writeOn = async (host: Host): Promise<unknown> =>
      cluster.members.includes(host) && administrator.contextOn(host).library.put(dataKey, this.revocations.newValue());
    await Promise.all(cluster.members.map((host) => administrator.insist(`write on n${host.id}`, () => writeOn(host))));
    await this.writeWithNewCertificate(ca);
  }

  /** Issues a client certificate, as `proa context export` does. That client trusts only `ca`. */
  private async writeWithNewCertificate(ca: KeyPair): Promise<void> {
    const { cluster } = this;
    const material = { ...cluster.cryptography.issue(ca.key, "client", { commonName: "root" }), ca: ca.cert };
    const session = cluster.newSession(`client ${cluster.clients.length}`, () => material);
    await this.administrator.insist("write with a valid client certificate", ({ host }) =>
      session.http(host, { method: "PUT", path: `/v1/kv/${dataKey}`, body: this.revocations.newValue() }),
    );
  }

  private write(): Promise<unknown> {
    return this.administrator.insist("write", ({ library }) => library.put(dataKey, this.revocations.newValue()));
  }

  /** The policy on the disk that is furthest ahead. */
  private currentRules(): Promise<Rules> {
    return this.administrator.insist("copy a disk", ({ host: { node } }) =>
      node?.rules(0).revision === this.revocations.policyRevision
        ? Promise.resolve(node.rules(0))
        : Promise.reject(new ProaError("NO_LEADER", "the node is behind")),
    );
  }

  private addIntruder(credentials: OldCredentials, host: Host): Intruder {
    const intruder = new Intruder(this.cluster, credentials, host);
    this.intruders.push(intruder);
    intruder.poseAsNode();
    return intruder;
  }

  private onRevoked(): void {
    const { cluster } = this;
    cluster.spawn(this.write());
    for (const intruder of this.intruders) intruder.poseAsNode();
    // Early requests race with the entry. Later requests single out the nodes that have missed it.
    const { appliedIndex } = cluster.ledger;
    cluster.timeline.after(happens(this.random, 0.2) ? 0 : 200, () => {
      for (const intruder of this.intruders) this.intrude(intruder, this.drawRequests(intruder, appliedIndex));
    });
  }

  private onListening(host: Host): void {
    for (const intruder of this.intruders.filter((each) => each.host === host)) {
      intruder.onRestart();
      this.intrude(intruder, this.drawRequests(intruder, this.cluster.ledger.appliedIndex));
    }
  }

  private intrude(intruder: Intruder, requests: number): void {
    if (!intruder.host.isUp) return;
    intruder.poseAsNode();
    intruder.sendRequests(requests);
  }

  /** Most requests go where the handshake succeeds although the credentials have ended, so that the policy must decide. */
  private drawRequests({ host, credentials }: Intruder, index: number): number {
    const { cluster, random } = this;
    const isRotating = cluster.pkiOf(host).trusted().length > 1;
    const isBehind = (host.node?.view(0).appliedIndex ?? 0) < index;
    if (credentials.revocation() === undefined || !isBehind) return Number(happens(random, 0.03));
    if (credentials.nodeId !== undefined) return Number(happens(random, 0.15));
    return isRotating ? 3 : 1;
  }
}
