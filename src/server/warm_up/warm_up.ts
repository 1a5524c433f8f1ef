/**
 * Lets the engine compile the request path before clients need it. Code is compiled only after it has run hundreds of
 * times, so a quiet cluster would interpret its requests for hours, and a follower would become leader with cold code.
 * While the process is idle, it sends requests to a scratch cluster in memory, in which it is leader and follower.
 *
 * It uses the real classes and the bytes that real clients send, because compiled code is specific to the types that it
 * has seen. With several nodes in the process the compiler can assume less, which costs a few percent of the peak
 * throughput.
 */
import { firstError } from "../../lib/system_errors.ts";
import type { Logger } from "../../lib/logger.ts";
import { anySignal } from "../../lib/signals.ts";
import { pause, unlessAborted } from "../../lib/sleep.ts";
import { systemClock } from "../../runtime/system_clock.ts";
import { containedClock } from "../node_boundary.ts";
import { libraryRequests, type ScratchRequest } from "./library_requests.ts";
import { ScratchCluster } from "./scratch_cluster.ts";

export interface WarmUpOptions {
  /** The code of features that the node does not use is not compiled. */
  readonly servesEtcd: boolean;
  readonly hasUsers: () => boolean;
  readonly logger: Logger;
  /** Ends the warm-up. */
  readonly signal: AbortSignal;
  /** Default: {@link defaultPlan}. */
  readonly plan?: Partial<typeof defaultPlan>;
}

const defaultPlan = {
  /** How often each kind of request is sent. More rounds compile hardly anything more. */
  rounds: 200,
  /** Requests are sent for `sliceMs`, and only after a pause in which the process used at most this share of a core. */
  sliceMs: 5,
  pauseMs: 20,
  idleShareMax: 0.15,
  /** After this time, the node is too busy to need the rest. */
  durationMsMax: 120_000,
  /** The CPU time of all threads of the process so far. */
  usedMs(): number {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  },
};

/** Never rejects. Resolves to the number of requests that the scratch cluster has executed. */
export async function warmUp(options: WarmUpOptions): Promise<number> {
  const plan = { ...defaultPlan, ...options.plan };
  const failure = new AbortController();
  const { signal, unlink } = anySignal(options.signal, failure.signal);
  const idle = new IdleTime(plan, signal);
  // An exception in a scratch node ends only the warm-up. `now` stays the real function, which the compiler inlines.
  const clock = containedClock(systemClock, (error) => failure.abort(error));
  clock.now = systemClock.now;
  let executed = 0;
  try {
    await idle.wait();
    await using running = new AsyncDisposableStack();
    running.defer(clock.at(clock.now() + plan.durationMsMax, () => failure.abort(new Error("the node is busy"))));
    const requests = await startCluster(new ScratchCluster(clock), options, idle, running);
    for (let round = 0, number = 0; round < plan.rounds; round++) {
      for (const send of requests.flatMap((byNode) => byNode[round % byNode.length] ?? [])) {
        await idle.wait();
        // Some requests arrive together, as they do under load.
        const batch = Array.from({ length: round % 8 === 7 ? 3 : 1 }, () => send(number++));
        executed += (await unlessAborted(Promise.all(batch), signal)).filter(Boolean).length;
      }
    }
    options.logger.log("debug", "warm-up finished", { requests: executed });
  } catch (error) {
    if (!options.signal.aborted)
      options.logger.log("debug", "warm-up ended early", { reason: String(firstError(error)) });
  }
  unlink();
  return executed;
}

/** Returns each kind of request, once for each node that takes it. */
async function startCluster(
  cluster: ScratchCluster,
  { servesEtcd, hasUsers }: WarmUpOptions,
  idle: IdleTime,
  running: AsyncDisposableStack,
): Promise<readonly (readonly ScratchRequest[])[]> {
  const withUsers = hasUsers();
  await cluster.start(running, servesEtcd, () => idle.wait());
  let { leader } = cluster;
  for (; leader === null; { leader } = cluster) await idle.pause();
  const token = await unlessAborted(cluster.configure(leader, withUsers), idle.signal);
  const library = libraryRequests(cluster, { id: leader.node.id, token }, running).map((request) => [request]);
  if (!servesEtcd) return library;
  const { etcdRequests } = await import("./etcd_requests.ts");
  const byNode = cluster.members.map(({ node }) => etcdRequests(cluster, { id: node.id, token }));
  return [...library, ...(byNode[0] ?? []).map((_, kind) => byNode.flatMap((requests) => requests[kind] ?? []))];
}

/** Hands out short slices of idle time. The compiler's threads count as work, so the warm-up also waits for them. */
class IdleTime {
  private sliceEndsAt = 0;

  constructor(
    private readonly plan: typeof defaultPlan,
    readonly signal: AbortSignal,
  ) {}

  /** Resolves at once within a slice. Rejects if the warm-up has ended. */
  async wait(): Promise<void> {
    if (systemClock.now() < this.sliceEndsAt) return;
    while (!(await this.pause()));
    this.sliceEndsAt = systemClock.now() + this.plan.sliceMs;
  }

  /** Resolves to whether the process was idle meanwhile. */
  async pause(): Promise<boolean> {
    const { plan } = this;
    const before = plan.usedMs();
    await pause(systemClock, plan.pauseMs, { signal: this.signal });
    return plan.usedMs() - before <= plan.idleShareMax * plan.pauseMs;
  }
}
