/** Draws the clients of a run, starts and stops them, and checks what they have at the end. */
import type { Random } from "../../../lib/random.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { between, happens, pick, streamOf, waitMs } from "../../run/random_draws.ts";
import type { Host } from "../../world/host.ts";
import { adminRouteCalls, drawAdminCall } from "../calls/admin_calls.ts";
import { type CallDraw, Draws, keyPrefix } from "../calls/draws.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";
import { checkEffects } from "../checks/effects.ts";
import {
  type ProtocolName,
  drawRepertoire,
  plainCall,
  protocolNames,
  protocols,
  keepCalling,
  makeCall,
} from "./caller.ts";
import { Counter } from "./counter.ts";
import { contend, etcdLeaderView } from "./etcd_contenders.ts";
import { Follower, keyViews, type View } from "./follower.ts";
import { holdLock, keepLease, keepRegistered, leaderView } from "./lock_holders.ts";
import { Operator } from "./operator.ts";
import { PeriodicJobs } from "./periodic_job.ts";
import { Session, type SessionOptions } from "./session.ts";
import { watcherKinds } from "./watch_protocols.ts";
import { Watcher } from "./watchers.ts";
import { drawEpisodes } from "../episodes/episodes.ts";
import { asProaError } from "../../../lib/errors.ts";

export const asRoot = { user: "root", space: defaultSpace, timeoutMs: 3000, usesToken: false } as const;
/** Leaves time to repeat a backup that has failed. */
const backupMsMax = 90_000;

export class Workload {
  readonly operator: Operator;
  private readonly random: Random;
  private readonly keyClients: { readonly session: Session; readonly repertoire: readonly CallDraw[] }[] = [];
  private readonly watchers: (Watcher | Follower)[] = [];
  private readonly operations: Promise<void>[] = [];
  private readonly operationsEnd = Promise.withResolvers<undefined>();
  private readonly counter = new Counter();
  private running = 0;
  private isOperating = true;
  private isOver = false;

  constructor(private readonly cluster: WholeCluster) {
    this.random = streamOf(cluster.plan.seed, "workload");
    this.operator = new Operator(new Session(cluster, "operator", asRoot));
  }

  /** Plays the episodes that precede the faults, and schedules the others. */
  async startEpisodes(): Promise<void> {
    const { cluster } = this;
    const episodes = drawEpisodes(cluster, this.counter);
    cluster.isBeforeFaults = true;
    for (const { delayMs, play } of episodes) if (delayMs === null) this.run(play());
    await this.awaitCalls();
    cluster.isBeforeFaults = false;
    for (const { delayMs, play } of episodes) if (delayMs !== null) this.run(cluster.sleep(delayMs).then(play));
  }

  startKeyClients(): void {
    const { cluster, random } = this;
    const favorite = pick(random, ["library", "rest", "etcd", "etcd"] as const);
    for (let number = 1; number <= cluster.plan.clients; number++) {
      const protocol = happens(random, 0.4) ? favorite : pick(random, protocolNames);
      const session = this.newSession(`client ${number}`, protocols[protocol].options);
      const repertoire = drawRepertoire(session, protocol);
      this.keyClients.push({ session, repertoire });
      this.run(keepCalling(session, repertoire, () => this.isOver));
    }
    for (const kind of watcherKinds.filter(() => happens(random, 0.3)))
      this.watch(new Watcher(this.newSession(`${kind} watcher`, protocols[kind].options), kind));
    if (happens(random, 0.2)) this.follow((session) => pick(random, keyViews(session, keyPrefix)), { user: "root" });
  }

  startOtherClients(): void {
    const { cluster, random, operator } = this;
    if (happens(random, 0.25)) this.startContest(pick(random, ["lock", "semaphore", "lease", "etcd", "etcd"] as const));
    if (happens(random, 0.08)) this.startContest("period");
    if (happens(random, 0.05)) {
      for (const name of ["counter 1", "counter 2"])
        this.run(this.counter.run(this.newSession(name, asRoot), () => !this.isOperating));
    }
    const administrators = [
      { share: 0.45, call: drawAdminCall, options: { triesAllNodes: happens(random, 0.2) }, pauseMs: 120 },
      {
        share: 0.3,
        call: adminRouteCalls["POST /v1/compact"],
        options: { user: "root" },
        pauseMs: cluster.mix.isContended ? 30 : 300,
      },
      { share: 0.15, call: adminRouteCalls["PATCH /v1/settings"], options: { user: "root" }, pauseMs: 2000 },
      {
        share: 0.2 * cluster.ledger.spaces.length,
        call: adminRouteCalls["GET /v1/snapshot"],
        options: asRoot,
        pauseMs: 600,
      },
      { share: 0.5, call: adminRouteCalls["POST /v1/leader/transfer"], options: {}, pauseMs: 1500 },
    ] as const;
    for (const [at, { call, options, pauseMs }] of administrators
      .filter(({ share }) => happens(random, share))
      .entries()) {
      const session = this.newSession(`administrator ${at + 1}`, options);
      this.repeat(pauseMs / pick(random, [1, 1, 5]), async () => session.onError(await makeCall(session, call)));
    }
    if (cluster.plan.faults.has("backup-target")) this.repeat(8000, () => operator.restartBackups());
    cluster.onListening = (host) => this.isOperating && this.run(this.callAtStart(host));
    cluster.beforeFault = (host) => this.isOperating && this.run(this.callBeforeFault(host));
  }

  /** Lets the operator make one kind of change again and again. */
  operate(kind: "rules" | "spaces" | "members", meanMs: number): void {
    const { cluster, random, operator } = this;
    if (kind === "spaces") return this.repeat(meanMs, () => operator.changeSpaces());
    if (kind === "members") return this.repeat(meanMs, () => operator.changeMembers());
    const protocol = pick(random, ["rest", "etcd", "library"] as const);
    const probe = this.newSession("policy probe", {
      user: "alice",
      space: cluster.ledger.spaces.at(-1) ?? defaultSpace,
      ...protocols[protocol].options,
    });
    this.repeat(meanMs, async () => {
      await operator.changePolicy();
      // The new policy must hold at once, on every node.
      const calls = cluster.hosts.map((host) =>
        makeCall(probe, plainCall(protocol, pick(random, ["put", "get"] as const)), host),
      );
      this.run(Promise.all(calls).then(([error = null]) => probe.onError(error)));
    });
  }

  async stopOperating(): Promise<void> {
    this.isOperating = false;
    this.operationsEnd.resolve(undefined);
    await Promise.all(this.operations);
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await this.awaitCalls();
  }

  private async awaitCalls(): Promise<void> {
    await this.cluster.eventually(
      () => this.running === 0,
      "U8",
      () => "a call has outlasted its timeout",
    );
  }

  async checkResults(): Promise<void> {
    const { cluster } = this;
    const { ledger } = cluster;
    for (const space of ledger.spaces) checkEffects(cluster.calls, ledger.of(space).reference);
    const permitted = this.watchers.filter(({ session }) => !ledger.policy.enabled || session.options.user === "root");
    const lagging = () => permitted.find(({ isCurrent }) => !isCurrent)?.session.name;
    await cluster.eventually(
      () => lagging() === undefined,
      "U7",
      () => `${lagging()} has not caught up`,
    );
    for (const watcher of this.watchers) watcher.stop();
  }

  async checkScheduledBackups(): Promise<void> {
    const { cluster } = this;
    const { ledger } = cluster;
    const hasBackup = (): boolean => {
      const { backupTarget: target, verifiedBackup } = ledger;
      const names = [...cluster.backupsAt(target ?? "").keys()];
      // A new leader does not verify the file of its predecessor.
      return (
        target === null ||
        names.some((name) => verifiedBackup === `${target}/${name}` || cluster.plan.faults.has("backup-target"))
      );
    };
    await cluster.eventually(hasBackup, "U8", () => `no backup was verified in ${ledger.backupTarget}`, backupMsMax);
  }

  private startContest(kind: "lock" | "semaphore" | "lease" | "etcd" | "period"): void {
    const { cluster, random } = this;
    const options = {
      ...asRoot,
      space: pick(random, cluster.ledger.spaces),
      timeoutMs: 5000,
      usesToken: kind === "etcd",
    };
    const jobs = new PeriodicJobs("p", 1000);
    const contest = { name: "l", holders: 1, tryShare: 0.2, holdMs: 900 };
    const compete = async (session: Session): Promise<void> => {
      for (; this.isOperating; await session.sleep(waitMs(random, 300))) {
        const draw = new Draws(session, cluster.pickNode(random));
        const turn = {
          lock: () => holdLock(draw, contest),
          semaphore: () => holdLock(draw, { ...contest, holders: 2 }),
          lease: () => draw.of([keepLease, keepRegistered])(draw, contest.holdMs),
          etcd: () => contend(draw),
          period: () =>
            jobs.call(draw, {
              periodMs: draw.of([1000, 1000, 1000, 3000]),
              jobMs: draw.of([20, 20, 500]),
              wait: draw.chance(0.8),
            }),
        }[kind]();
        await session.onError(await turn.then(() => null, asProaError));
      }
    };
    for (let number = { lock: 3, semaphore: 4, lease: 2, etcd: 3, period: 3 }[kind]; number > 0; number--)
      this.run(compete(this.newSession(`${kind} holder ${number}`, options)));
    if (kind !== "lease" && happens(random, 0.4))
      this.follow(kind === "etcd" ? etcdLeaderView : (session) => leaderView(session, contest.name), options);
  }

  /** A client that was waiting for a node calls it as soon as it listens. */
  private callAtStart(host: Host): Promise<unknown> {
    const { cluster, random } = this;
    const session = this.newSession(`early client ${cluster.clients.length}`, { usesToken: false });
    const protocol: ProtocolName = session.speaksEtcd && happens(random, 0.5) ? "etcd" : "rest";
    const calls = happens(random, 0.3) ? [drawAdminCall] : Object.values(protocols[protocol].calls);
    return Promise.all([1, 2, 3].map(() => makeCall(session, pick(random, calls), host)));
  }

  /** These calls are still in progress when a fault hits their node. */
  private callBeforeFault(host: Host): Promise<unknown> {
    const { random } = this;
    const calls = this.keyClients.map(async ({ session, repertoire }) => {
      await session.sleep(between(random, 0, 4 * this.cluster.plan.delayMs));
      await makeCall(session, pick(random, repertoire), host);
    });
    return Promise.all(calls);
  }

  private follow(viewOf: (session: Session) => View, options: Partial<SessionOptions>): void {
    const session = this.newSession(`follower ${this.watchers.length}`, options);
    this.watch(new Follower(session, viewOf(session)));
  }

  private watch(watcher: Watcher | Follower): void {
    this.watchers.push(watcher);
    this.cluster.spawn(watcher.run());
  }

  private newSession(name: string, options: Partial<SessionOptions>): Session {
    const { cluster, random } = this;
    return new Session(cluster, name, {
      user: cluster.plan.faults.has("rules")
        ? pick(random, ["root", "root", "root", "alice", "alice", "alice", "alice", "bob", "bob", null] as const)
        : null,
      space: pick(random, cluster.ledger.spaces),
      timeoutMs: pick(random, [cluster.isCalm(defaultSpace) ? 2000 : 500, 2000, 3000, 5000, 5000, 10_000]),
      usesToken: happens(random, 0.5),
      repeatUnknown: happens(random, 0.8),
      ...options,
    });
  }

  private repeat(meanMs: number, step: () => Promise<void>): void {
    const { cluster, random } = this;
    const rest = (): Promise<void> =>
      Promise.race([cluster.sleep(Math.min(1000, waitMs(random, meanMs))), this.operationsEnd.promise]);
    const loop = async (): Promise<void> => {
      for (await rest(); this.isOperating; await rest()) await step();
    };
    this.operations.push(loop().catch((error: unknown) => cluster.fail(error)));
  }

  private run(task: Promise<unknown>): void {
    this.running++;
    this.cluster.spawn(task.then(() => this.running--));
  }
}
