/** Draws the clients of a run, starts and stops them, and checks what they have at the end. */
import { Session, type SessionOptions } from "./session.ts";
import { Watcher, watcherKinds } from "./watchers.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import type { Random } from "../../../lib/random.ts";
import { Operator } from "./operator.ts";
import { KeyClient, checkCounters } from "./key_client.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";
import { streamOf, pick, happens, waitMs } from "../../run/random_draws.ts";
import { protocolNames } from "./key_protocols.ts";
import { runIntruder, intrude } from "./intruder.ts";
import { otherSpace } from "../checks/ledger.ts";
import { check } from "../../run/violation.ts";
import { recoveryMs } from "../checks/availability.ts";
import { LockContest } from "./lock_holders.ts";
import type { Host } from "../../world/host.ts";

const asRoot = { user: "root", space: defaultSpace, timeoutMs: 3000, usesToken: false } as const;
/** Leaves time to repeat a backup that has failed. */
const backupMsMax = 90_000;

export class Workload {
  private readonly random: Random;
  private readonly operator: Operator;
  private readonly clients: KeyClient[] = [];
  private readonly watchers: Watcher[] = [];
  private readonly operations: Promise<void>[] = [];
  private running = 0;
  private isOperating = true;
  private isOver = false;

  constructor(private readonly cluster: WholeCluster) {
    this.random = streamOf(cluster.plan.seed, "workload");
    this.operator = new Operator(new Session(cluster, "operator", asRoot));
  }

  async start(): Promise<void> {
    const { cluster, random, operator } = this;
    await operator.setUp();
    for (let number = 1; number <= cluster.plan.clients; number++) {
      const protocol = pick(random, protocolNames);
      const client = new KeyClient(
        this.newSession(`client ${number}`, protocol === "etcd" ? { usesToken: true } : {}),
        protocol,
      );
      this.clients.push(client);
      this.run(client.run(() => this.isOver));
    }
    for (const kind of watcherKinds.filter(() => happens(random, 0.3))) {
      const options = { library: {}, etcd: { usesToken: true }, follow: { user: "root" } } as const;
      const watcher = new Watcher(this.newSession(`${kind} watcher`, options[kind]), kind);
      this.watchers.push(watcher);
      cluster.spawn(watcher.run());
    }
    if (happens(random, 0.3)) this.startLockContest(pick(random, ["library", "etcd"] as const));
    if (cluster.plan.faults.has("rules") || happens(random, 0.3)) {
      const user = pick(random, ["alice", null] as const);
      const options = { user, space: defaultSpace, usesToken: true, timeoutMs: pick(random, [300, 5000]) };
      this.run(runIntruder(this.newSession("intruder", options), () => !this.isOperating));
    }
    if (happens(random, 0.5)) this.repeat(800, () => operator.compact());
    if (cluster.plan.faults.has("backup-target")) this.repeat(8000, () => operator.restartBackups());
    cluster.onListening = (host) => this.isOperating && cluster.spawn(this.callAtStart(host));
  }

  /** Lets the operator make one kind of change again and again. */
  operate(kind: "rules" | "spaces" | "members", meanMs: number): void {
    const { cluster, random, operator } = this;
    if (kind === "spaces") return this.repeat(meanMs, () => operator.moveSpace());
    if (kind === "members") return this.repeat(meanMs, () => operator.changeMembers());
    const space = cluster.plan.faults.has("spaces") ? otherSpace : defaultSpace;
    const probe = new KeyClient(this.newSession("policy probe", { user: "alice", space, usesToken: false }), "rest");
    this.repeat(meanMs, async () => {
      await operator.changePolicy();
      // The new policy must hold at once, on every node.
      for (const host of cluster.hosts) cluster.spawn(probe.call(pick(random, ["put", "get"] as const), host));
    });
  }

  async stopOperating(): Promise<void> {
    this.isOperating = false;
    await Promise.all(this.operations);
  }

  async stop(): Promise<void> {
    this.isOver = true;
    check(
      await this.cluster.until(() => this.running === 0, recoveryMs),
      "U8",
      () => "a call has outlasted its timeout (U8)",
    );
  }

  async checkResults(): Promise<void> {
    const { cluster } = this;
    const { policy, backupTarget } = cluster.ledger;
    checkCounters(cluster, this.clients);
    const permitted = this.watchers.filter(({ session }) => !policy.enabled || session.options.user === "root");
    const lagging = (): Watcher | undefined => permitted.find(({ isCurrent }) => !isCurrent);
    check(
      await cluster.until(() => lagging() === undefined, recoveryMs),
      "U7",
      () => `${lagging()?.session.name} has not caught up (U7)`,
    );
    const hasBackup = (): boolean => {
      const { backupTarget: target, verifiedBackup } = cluster.ledger;
      const names = [...cluster.backupsAt(target ?? "").keys()];
      // A new leader does not verify the file of its predecessor.
      return names.some((name) => verifiedBackup === `${target}/${name}` || cluster.plan.faults.has("backup-target"));
    };
    if (backupTarget !== null)
      check(await cluster.until(hasBackup, backupMsMax), "U8", () => `no backup was verified in ${backupTarget} (U8)`);
  }

  private startLockContest(kind: "library" | "etcd"): void {
    const contest = new LockContest(kind);
    for (const number of [1, 2, 3]) {
      const session = this.newSession(`holder ${number}`, { ...asRoot, timeoutMs: 5000, usesToken: kind === "etcd" });
      this.run(contest.compete(session, () => this.isOver));
    }
  }

  /** A client that was waiting for a node calls it as soon as it listens. */
  private callAtStart(host: Host): Promise<unknown> {
    const { cluster, random } = this;
    const session = this.newSession(`early client ${cluster.clients.length}`, { usesToken: false });
    if (cluster.plan.faults.has("rules") && session.space === defaultSpace && happens(random, 0.4))
      return intrude(session, host);
    return new KeyClient(session, pick(random, ["rest", "etcd"] as const)).call(
      pick(random, ["put", "get", "stale"] as const),
      host,
    );
  }

  private newSession(name: string, options: Partial<SessionOptions>): Session {
    const { cluster, random } = this;
    const { faults } = cluster.plan;
    return new Session(cluster, name, {
      user: faults.has("rules") ? pick(random, ["root", "alice", "alice", "alice", null] as const) : null,
      space: faults.has("spaces") && happens(random, 0.5) ? otherSpace : defaultSpace,
      timeoutMs: pick(random, [500, 2000, 5000, 10_000]),
      usesToken: happens(random, 0.5),
      ...options,
    });
  }

  private repeat(meanMs: number, step: () => Promise<void>): void {
    const { cluster, random } = this;
    const rest = (): Promise<void> => cluster.sleep(Math.min(1000, waitMs(random, meanMs)));
    const loop = async (): Promise<void> => {
      for (await rest(); this.isOperating; await rest()) await step();
    };
    this.operations.push(loop().catch((error: unknown) => cluster.fail(error)));
  }

  private run(task: Promise<void>): void {
    this.running++;
    this.cluster.spawn(task.then(() => this.running--));
  }
}
