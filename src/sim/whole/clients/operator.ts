/** The administrator, who changes users, spaces, members and settings through the administration client. */
import { Session } from "./session.ts";
import type { Admin } from "../../../client/admin.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";
import type { Random } from "../../../lib/random.ts";
import { otherSpace } from "../checks/ledger.ts";
import { happens, pick, sample } from "../../run/random_draws.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { Draws } from "../calls/draws.ts";
import { drawPolicyChange, missingPolicy, policyCall } from "../calls/policy_calls.ts";
import { etcdCall } from "../calls/etcd.ts";
import { serverOf } from "../../world/incarnation.ts";
import { queryCluster } from "../../../server/join.ts";
import { clusterKey } from "../world/whole_node.ts";
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { membersOf } from "../../../raft/mod.ts";
import { check } from "../../run/violation.ts";
import { ownCaller } from "../../../service/access/access.ts";
import { changeRules, PolicyChangeError } from "../../../service/access/users.ts";
import { adminRouteCalls } from "../calls/admin_calls.ts";
import { makeCall } from "./caller.ts";

type Step = readonly [description: string, run: () => Promise<unknown>];

export class Operator {
  private readonly admin: Admin;
  private readonly cluster: WholeCluster;
  private readonly random: Random;
  /** Set once a change of members has an unknown outcome, so that it may still happen at any time. */
  private hasUnknownChange = false;
  private hasLostMachine = false;
  private backupKeep = 0;

  /** A second session of the same user. It authenticates with an access token, because the etcd API accepts no password. */
  private readonly withToken: Session;

  constructor(private readonly session: Session) {
    ({ cluster: this.cluster, random: this.random } = session);
    this.admin = session.library.admin;
    this.withToken = new Session(this.cluster, "operator with a token", { ...session.options, usesToken: true });
  }

  /** A step may fail. */
  async setUp(): Promise<void> {
    const { admin, random } = this;
    const { faults } = this.cluster.plan;
    if (faults.has("slow-links"))
      await this.attempt(["write a large value", () => this.session.library.put("big", "x".repeat(largeBytes))]);
    if (faults.has("spaces"))
      await this.attempt(["create a space", () => admin.createSpace({ name: otherSpace, voters: this.drawVoters() })]);
    if (faults.has("backup-target") || happens(random, 0.2)) {
      this.backupKeep = random.integer(1, 2);
      const schedule = {
        backup_to: "/backups",
        backup_recipients: "none",
        backup_interval: "1s",
        backup_keep: this.backupKeep,
      };
      await this.attempt(["schedule backups", () => admin.changeSettings(schedule)]);
    }
    if (!faults.has("rules")) return;
    if (happens(random, 0.4)) await this.attempt(["grant a lease of root", () => this.grantOwnLease()]);
    const changes = missingPolicy(this.newDraws());
    for (const kinds of [["addRole", "addUser"], ["giveRole", "allow"], happens(random, 0.7) ? ["enable"] : []]) {
      if (kinds.includes("enable") && !this.cluster.ledger.policy.isRoot("root")) return;
      const next = changes.filter(({ kind }) => kinds.includes(kind));
      await makeCall(this.session, (draw) => next.map((change) => policyCall(draw, change)));
    }
  }

  /** The other users try to use this lease, although they may not write its key. */
  private async grantOwnLease(): Promise<void> {
    const space = pick(this.random, this.cluster.ledger.spaces);
    const { library } = new Session(this.cluster, "owner of a lease", { ...this.session.options, space });
    const { lease: id = 0 } = await library.put("inaccessible", "", { ttlMs: 60_000 });
    this.cluster.mix.leases.push({ space, id });
  }

  /** Turns scheduled backups off and on. */
  async restartBackups(): Promise<void> {
    if (this.cluster.ledger.backupTarget !== "/backups") return;
    await this.attempt(["stop backups", () => this.admin.changeSettings({ backup_to: "none" })]);
    const resume = async (): Promise<void> => {
      const { backup_keep: keep = this.backupKeep } = await this.admin.changeSettings({ backup_to: "/backups" });
      check(keep === this.backupKeep, "U12", () => `backup_keep changed from ${this.backupKeep} to ${keep}`);
    };
    await this.attempt(["resume backups", resume]);
  }

  /** Either restores a part of the usual policy, or makes a random change. */
  async changePolicy(): Promise<void> {
    const { random } = this;
    if (happens(random, 0.08)) return this.endAccessTokens();
    const session = pick(random, [this.session, this.withToken]);
    const error = await makeCall(session, (draw) => {
      const [repair] = draw.chance(0.7) || !this.cluster.ledger.policy.isRoot("root") ? missingPolicy(draw) : [];
      return policyCall(draw, repair ?? drawPolicyChange(draw));
    });
    await session.onError(error);
  }

  /** The step of a CA rotation that clients notice without TLS. */
  private async endAccessTokens(): Promise<void> {
    const { cluster, random } = this;
    const context = cluster.wholeNodeOf(cluster.pickNode(random))?.service?.context;
    if (context === undefined) return;
    const call = { context, caller: ownCaller, deadline: context.clock.now() + 3000 };
    // The call never settles if its node crashes.
    const timeout = cluster.sleep(4000).then(() => new ProaError("OUTCOME_UNKNOWN", "the node has crashed"));
    const secret = context.platform.randomBytes(32);
    const send = async (): Promise<void> => {
      await changeRules(call, [{ kind: "disable" }, { kind: "enable", secret }]).catch((error: unknown) => {
        if (!(error instanceof PolicyChangeError)) throw error; // without users there are no tokens
      });
    };
    await cluster.calls.run(this.session, {
      ...{ name: "end the access tokens", needs: null, tolerates: ["UNAUTHORIZED"] },
      send: () => Promise.race([send(), timeout]),
      expect: (store) => void store.changePolicy([{ kind: "disable" }, { kind: "enable", secret: new Uint8Array(0) }]),
    });
  }

  async changeSpaces(): Promise<void> {
    if (happens(this.random, 0.15)) {
      for (const route of ["POST /v1/spaces", "DELETE /v1/spaces/{space}"] as const)
        await makeCall(this.session, adminRouteCalls[route]);
      return;
    }
    const voters = this.drawVoters();
    await this.attempt([
      `move the space to ${voters?.join() ?? "all"}`,
      () => this.admin.changeSpace(otherSpace, { voters }),
    ]);
  }

  /** One step of growing or shrinking the cluster. Sometimes a machine is lost for good just before. */
  async changeMembers(): Promise<void> {
    const { cluster, random, admin } = this;
    const { membership } = cluster.safety.configurations.current;
    const { voters, learners, retired } = membership;
    for (const host of cluster.hosts) if (retired.includes(host.id) && happens(random, 0.5)) cluster.retire(host);
    await this.startJoiners();
    const spare = cluster.machines.find(({ id }) => ![...membersOf(membership), ...retired].includes(id));
    const [learner] = learners;
    const { faults } = cluster.plan;
    const victim = pick(random, cluster.hosts);
    const mayLose = !this.hasUnknownChange && !this.hasLostMachine && !faults.has("spaces");
    const isLost = mayLose && happens(random, 0.3) && cluster.survives((host) => host === victim);
    if (isLost) {
      this.hasLostMachine = true;
      cluster.trace.note(victim.id, () => `n${victim.id} is lost for good`);
      cluster.kill(victim, () => cluster.retire(victim));
    }
    const leaving = pick(random, voters);
    // A new member is added after this moment, so it must not serve anything older.
    if (spare !== undefined) cluster.stateOf(spare).joinedAt ??= cluster.calls.floorsOf(defaultSpace);
    const step: Step =
      learner !== undefined && happens(random, 0.6)
        ? [`promote n${learner}`, () => this.overEtcd("Cluster/MemberPromote", learner) ?? admin.promote(learner)]
        : spare !== undefined && happens(random, isLost ? 0.2 : 0.6)
          ? [`add n${spare.id}`, () => admin.addLearner(serverOf(spare.id))]
          : [`remove n${leaving}`, () => this.overEtcd("Cluster/MemberRemove", leaving) ?? admin.removeMember(leaving)];
    const error = await this.attempt(step);
    this.hasUnknownChange ||= error !== null && error.applied !== "no";
    await this.startJoiners();
  }

  /** Starts the members that have never run, as `proa node start --join` does. */
  async startJoiners(): Promise<void> {
    const { cluster } = this;
    for (const id of cluster.safety.configurations.current.membership.learners) {
      const host = cluster.host(id);
      const state = cluster.stateOf(host);
      if (id <= cluster.plan.nodes || state.joined !== null) continue;
      const endpoints = cluster.hosts.map((member) => serverOf(member.id).service);
      const { platform } = cluster.newClient(`n${id} before it joins`);
      const status = await queryCluster({ tls: null, clusterKey }, endpoints, 2000, platform).catch(asProaError);
      if (status instanceof ProaError) continue;
      state.joined = status.servers;
      cluster.join(host);
    }
  }

  private overEtcd(method: string, ID: number): Promise<unknown> | null {
    return happens(this.random, 0.3) ? etcdCall(this.newDraws(), method, { ID }).send() : null;
  }

  private newDraws(): Draws {
    return new Draws(this.withToken, this.cluster.pickNode(this.random));
  }

  private drawVoters(): readonly number[] | null {
    const { random } = this;
    const { voters } = this.cluster.safety.configurations.current.membership;
    // Leaves a node that must forward, and if possible gives it several hosts to try.
    if (this.cluster.plan.faults.has("disconnects") && voters.length > 1 && happens(random, 0.9))
      return sample(random, voters, voters.length - 1);
    return happens(random, 0.5) ? null : sample(random, voters, random.integer(1, voters.length));
  }

  private async attempt([description, run]: Step): Promise<ProaError | null> {
    const { trace } = this.cluster;
    trace.note(description.length, () => `operator: ${description}`);
    const error = await run().then(() => null, asProaError);
    trace.note(error === null ? 0 : 1, () => `operator: ${description}: ${error?.message ?? "done"}`);
    check(error?.code !== "INTERNAL", "U10", () => `cannot ${description}: ${error?.message}`);
    return error;
  }
}

/** Makes a snapshot take seconds on a slow link. */
const largeBytes = 100_000;
