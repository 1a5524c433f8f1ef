/**
 * Calls of etcd's Lock and Election services wait on a node through an election, and then the node is cut off or lags (U6).
 * They run in the cluster of `strandings`, which has no other clients.
 */
import { asProaError, ProaError } from "../../../lib/errors.ts";
import type { Random } from "../../../lib/random.ts";
import { compareTargets } from "../../../protocols/etcd/proto/kv_messages.ts";
import { defaultSpace, keyBytes } from "../../../wire/mod.ts";
import { cutOff } from "../../faults/stranding_faults.ts";
import { happens, pick } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import type { Host } from "../../world/host.ts";
import { Session } from "../clients/session.ts";
import { recoveryMs, type WholeCluster } from "../world/whole_cluster.ts";
import { delayResult } from "./delayed_contenders.ts";

/** A waiter outlasts an election of this length. Milliseconds, like the following. */
const electionMs = 3000;
/** The pause before a node's probe, the probe's timeout, and a margin. */
const failureMs = 7500;
/** A write and its repeat each have etcd's request timeout. */
const unknownMs = 15_000;
const departureMs = 4000;

/** The lock of each situation. Its holder uses a healthy node. */
const names = ["abandoned", "retried", "repeated", "adopted", "borrowed", "shared", "unanswered"] as const;
type Name = (typeof names)[number];

/** `victim` follows. `settle` resolves to the leader once all nodes follow it. */
export async function strandWaiters(
  cluster: WholeCluster,
  victim: Host,
  random: Random,
  settle: () => Promise<Host>,
): Promise<void> {
  const scene = new Scene(cluster, await settle(), victim, random);
  await scene.join();
  await scene.elect();
  await scene.strand(await settle());
  await settle();
  await scene.checkQueues();
}

class Scene {
  private readonly session: Session;
  private readonly method: string;
  private readonly leases = { holder: 0, waiter: 0 };
  /** The calls on the victim that have not ended. */
  private readonly waiting = new Set<string>();
  private readonly failed = new Set<string>();
  private earlier: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly cluster: WholeCluster,
    private healthy: Host,
    private readonly victim: Host,
    private readonly random: Random,
  ) {
    this.session = new Session(this.cluster, "waiters", { user: null, space: defaultSpace, timeoutMs: 2 * recoveryMs });
    this.method = pick(random, ["Lock/Lock", "Election/Campaign"]);
  }

  async join(): Promise<void> {
    const { cluster, session, healthy, victim, leases } = this;
    for (const owner of ["holder", "waiter"] as const)
      leases[owner] = (await session.etcd(healthy, "Lease/LeaseGrant", { TTL: 600 }))["ID"] as number;
    await Promise.all(names.map((name) => this.lock(healthy, name, leases.holder)));
    await this.joinAsMutex("borrowed");
    for (const name of ["abandoned", "retried", "repeated", "adopted", "borrowed"] as const)
      this.track(name, this.lock(victim, name));
    this.track("observer", session.etcdStream(victim, "Election/Observe", [{ name: keyBytes("abandoned") }], Infinity));
    await cluster.until(() => this.hasKey("abandoned") && this.hasKey("retried") && this.hasKey("repeated"));
    this.track("repeated again", this.lock(victim, "repeated"));
    await cluster.sleep(1000);
  }

  async elect(): Promise<void> {
    const { cluster, healthy: leader, victim } = this;
    const { heal } = cutOff(cluster, [leader.id]);
    const hasSuccessor = (): boolean => ![null, leader.id].includes(victim.state.leader);
    const isOrdinary = await cluster.until(hasSuccessor, electionMs);
    await cluster.sleep(500);
    heal();
    check(!isOrdinary || this.failed.size === 0, "U6", () => `an election has failed ${[...this.failed].join(", ")}`);
  }

  async strand(leader: Host): Promise<void> {
    const { cluster, session, victim, waiting } = this;
    const healthy = leader === victim ? (cluster.hosts.find((host) => host !== victim) ?? leader) : leader;
    this.healthy = healthy;
    this.earlier = this.lock(healthy, "shared");
    await cluster.until(() => this.hasKey("shared"));
    this.track("shared", this.lock(victim, "shared"));
    await cluster.sleep(1000);

    using faults = new DisposableStack();
    const lags = leader !== victim && happens(this.random, 0.4);
    cluster.trace.note(
      victim.id,
      () => `fault: the node of the waiters, n${victim.id}, ${lags ? "lags" : "is cut off"}`,
    );
    if (lags) {
      cluster.stateOf(victim).laggingGroup = 0;
      faults.defer(() => (cluster.stateOf(victim).laggingGroup = undefined));
    } else {
      this.track("unanswered", this.lock(victim, "unanswered"));
      faults.defer(await delayResult(session, this.keyOf("unanswered"), victim));
      faults.defer(cutOff(cluster, [victim.id]).heal);
    }
    const startedAt = cluster.timeline.now;
    await cluster.until(() => cluster.leader !== victim && healthy.state.leader === cluster.leader?.id);
    await session.etcd(healthy, "Lease/LeaseRevoke", { ID: this.leases.holder });
    const { appliedIndex } = victim.node?.view(0) ?? {};
    const checkEnded = async (limitMs: number, except?: Name): Promise<void> => {
      const late = (): string[] => [...waiting].filter((name) => name !== except);
      await cluster.until(() => late().length === 0, startedAt + limitMs - cluster.timeline.now);
      const hasSnapshot = victim.node?.view(0).appliedIndex !== appliedIndex;
      check(late().length === 0 || hasSnapshot, "U6", () => `${late().join(", ")} still waits on n${victim.id}`);
    };
    await checkEnded(failureMs, "unanswered");
    await checkEnded(unknownMs);
    await Promise.all([this.earlier, this.lock(healthy, "retried"), this.joinAsMutex("adopted")]);
  }

  /** The key of a failed call is gone, unless another call or a `Mutex` holds the lock with it. */
  async checkQueues(): Promise<void> {
    const held: readonly Name[] = ["retried", "adopted", "borrowed", "shared"];
    await this.cluster.sleep(departureMs);
    for (const name of names) {
      if (held.includes(name)) check(this.hasKey(name), "U6", () => `the holder of ${name} has lost its key`);
      else check(!this.hasKey(name) || !this.failed.has(name), "U6", () => `a failed call still blocks ${name}`);
    }
  }

  private lock(host: Host, name: Name, lease = this.leases.waiter): Promise<unknown> {
    return this.session.etcd(host, this.method, { name: keyBytes(name), lease });
  }

  private joinAsMutex(name: Name): Promise<unknown> {
    const key = keyBytes(this.keyOf(name));
    return this.session.etcd(this.healthy, "KV/Txn", {
      compare: [{ key, target: compareTargets.indexOf("CREATE"), create_revision: 0 }],
      success: [{ request_put: { key, lease: this.leases.waiter } }],
      failure: [{ request_range: { key } }],
    });
  }

  private track(name: string, call: Promise<unknown>): void {
    this.waiting.add(name);
    void call.catch(asProaError).then((outcome) => {
      this.waiting.delete(name);
      if (outcome instanceof ProaError) this.failed.add(name);
    });
  }

  private keyOf(name: Name): string {
    return `${name}/${this.leases.waiter.toString(16)}`;
  }

  private hasKey(name: Name): boolean {
    return this.session.reference.store.keys.has(this.keyOf(name));
  }
}
