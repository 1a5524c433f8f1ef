/**
 * Clients that deploy, edit, roll back and follow two nested configurations, beside traffic that the store must not keep.
 * They join the other clients of a cluster, and so meet all its faults.
 */
import type { ApplyResult } from "../../../client/apply/from_object.ts";
import { asProaError, type ProaError } from "../../../lib/errors.ts";
import type { Random } from "../../../lib/random.ts";
import { featureLevels } from "../../../wire/mod.ts";
import { deploymentsOf, numbered } from "../../model/reference_past.ts";
import { happens, pick, shuffled, streamOf, waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { plainRoute } from "../calls/admin_calls.ts";
import { adminMethodCalls, compactAll } from "../calls/admin_methods.ts";
import type { CallDraw } from "../calls/draws.ts";
import { makeCall } from "../clients/caller.ts";
import { Follower } from "../clients/follower.ts";
import { Session } from "../clients/session.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";
import {
  applyCall,
  configurationCalls,
  etcdConfigurationCalls,
  deleteCall,
  listCall,
  rollbackCall,
  undoCall,
} from "./calls.ts";
import { innerPrefix, outerPrefix, prefixes } from "./documents.ts";
import { documentCall, polledView, typedView } from "./readers.ts";

/** A call in a healed cluster may still meet a connection or an election from the time of the faults. */
const attemptsMax = 10;

export class ConfigurationClients {
  private readonly random: Random;
  private readonly space: string;
  private readonly followers: Follower[] = [];
  private readonly loops: Promise<void>[] = [];
  private isOver = false;

  constructor(private readonly cluster: WholeCluster) {
    this.random = streamOf(cluster.plan.seed, "configurations");
    this.space = pick(this.random, cluster.ledger.spaces);
  }

  start(): void {
    const { cluster, random } = this;
    const { apply, rollback, list, put, probe, delete: remove, "typed read": read } = configurationCalls;
    const pauseMs = pick(random, [60, 150, 300]);
    this.keepCalling("pipeline", [apply, apply, apply, rollback], pauseMs);
    if (happens(random, 0.3)) this.keepCalling("second pipeline", [apply, rollback], 2 * pauseMs);
    if (happens(random, 0.4)) {
      const session = this.newSession("pipeline that undoes");
      this.repeat(session, 2 * pauseMs, () => applyAndUndo(session));
    }
    this.keepCalling("editor", [put, put, put, remove], 2 * pauseMs);
    this.keepCalling("careless editor", [probe], 2 * pauseMs);
    this.keepCalling("etcd editor", Object.values(etcdConfigurationCalls), 3 * pauseMs);
    this.keepCalling(
      "auditor",
      [read, read, list, configurationCalls["HTTP list"], configurationCalls.types, documentCall, documentCall],
      pauseMs,
    );
    const erasures = happens(random, 0.25) ? [adminMethodCalls.erase] : [];
    this.keepCalling("compactor", [compactAll, compactAll, compactAll, limitDeployments, ...erasures], 3 * pauseMs);
    const busy = this.newSession("busy client");
    this.repeat(busy, 2 * pauseMs, () => makeTraffic(busy).then(() => null, asProaError));
    const polled = pick(random, prefixes);
    const views = [
      [typedView, pick(random, prefixes)],
      [polledView, polled],
      [polledView, polled],
    ] as const;
    for (const [viewOf, prefix] of views.filter(() => happens(random, 0.7))) {
      const session = this.newSession(`follower ${this.followers.length} of a document`);
      const follower = new Follower(session, viewOf(session, prefix));
      this.followers.push(follower);
      cluster.spawn(follower.run());
    }
  }

  /** Ends the writers, and waits for the followers. The cluster must be healed. */
  async stop(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.loops);
    const lagging = () => this.followers.find(({ isCurrent }) => !isCurrent)?.session.name;
    await this.cluster.eventually(
      () => lagging() === undefined,
      "U32",
      () => `${lagging()} has not caught up`,
    );
    for (const follower of this.followers) follower.stop();
  }

  /** After a further deployment and a compaction, each kept deployment is listed and can be restored (U34). */
  async restoreEach(): Promise<void> {
    if (this.cluster.groups.of(0).level < featureLevels.configurations) return;
    const session = this.newSession(`restorer ${this.cluster.clients.length}`);
    const prefix = pick(this.random, prefixes);
    const succeed = async (call: CallDraw): Promise<void> => {
      for (let attempt = 1; ; attempt++) {
        const error = await makeCall(session, call);
        if (error === null) return;
        check(attempt < attemptsMax, "U34", () => `a call for ${prefix} fails in a healed cluster: ${error.message}`);
        await session.onError(error);
        await session.sleep(500);
      }
    };
    // A rollback is refused if keys have moved to or from the inner prefix and changed.
    const deleteInner = async (): Promise<void> => {
      if (prefix !== innerPrefix) await succeed((draw) => deleteCall(draw, innerPrefix, innerPrefix));
    };
    await deleteInner();
    await succeed((draw) => applyCall(draw, prefix));
    await succeed(compactAll);
    await succeed((draw) => listCall(draw, prefix));
    const kept = numbered({ deployments: deploymentsOf(session.reference.store, prefix) });
    for (const { number } of shuffled(this.random, kept)) {
      await deleteInner();
      await succeed((draw) => rollbackCall(draw, prefix, number));
    }
  }

  private keepCalling(name: string, calls: readonly CallDraw[], pauseMs: number): void {
    const session = this.newSession(name, name.startsWith("etcd"));
    this.repeat(session, pauseMs, () => makeCall(session, pick(session.random, calls)));
  }

  private repeat(session: Session, pauseMs: number, step: () => Promise<ProaError | null>): void {
    const { cluster } = this;
    const loop = async (): Promise<void> => {
      while (!this.isOver) {
        await session.onError(await step());
        await session.sleep(Math.min(1000, waitMs(session.random, cluster.haveFaultsEnded ? 10 * pauseMs : pauseMs)));
      }
    };
    this.loops.push(loop().catch((error: unknown) => cluster.fail(error)));
  }

  private newSession(name: string, usesToken = false): Session {
    const user = this.cluster.plan.faults.has("rules") ? "root" : null;
    return new Session(this.cluster, name, { user, space: this.space, timeoutMs: 2000, usesToken });
  }
}

async function applyAndUndo(session: Session): Promise<ProaError | null> {
  const prefix = pick(session.random, prefixes);
  const results: ApplyResult[] = [];
  const error = await makeCall(session, (draw) => applyCall(draw, prefix, (result) => results.push(result)));
  const applied = results.find(({ added, changed, deleted }) => added.length + changed.length + deleted.length > 0);
  return applied === undefined ? error : makeCall(session, (draw) => undoCall(draw, prefix, applied));
}

const limitDeployments: CallDraw = (draw) => {
  if (draw.session.cluster.groups.of(0).level < featureLevels.configurations) return [];
  const settings = { history_deployments: draw.of([1, 1, 2, 2, 3, 3, 3, 10]) };
  return {
    ...plainRoute(draw, "PATCH /v1/settings", { body: settings }),
    expect: (store) => (store.execute({ kind: "set", settings }), {}),
  };
};

/** A lock, a key that is deleted again, or a key with a lease inside a configuration. A compaction must remove all three. */
async function makeTraffic({ library, random, cluster }: Session): Promise<unknown> {
  const kind = pick(random, ["lock", "deleted", "leased"] as const);
  if (kind === "lock") return (await library.lock("busy", { ttlMs: 1000, timeoutMs: 2000 })).release();
  if (kind === "leased") return library.put(`${outerPrefix}alive`, "yes", { ttlMs: 1000 });
  const key = `busy/${cluster.mix.count++}`;
  await library.put(key, "");
  return library.delete(key);
}
