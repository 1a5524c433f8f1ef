/** Replicas of an application's state machine on the simulator's network, disks and clocks. */
import type { Random } from "../../lib/random.ts";
import { MachineNode, type StateMachine, type Capture, RecordSink, formatVersion } from "../../raft_app/mod.ts";
import { newMembership, type NodeId } from "../../raft/mod.ts";
import { defaultReplicaLimits, type ReplicaLimits } from "../../driver/mod.ts";
import { clusterIdBytes } from "../../wire/mod.ts";
import { happens, pick, streamOf } from "../run/random_draws.ts";
import { Trace } from "../run/trace.ts";
import { SimClock } from "../world/clock.ts";
import { SimDisk } from "../world/disk.ts";
import { SimFrames } from "../world/frame_transport.ts";
import { healthyConditions, SimNetwork } from "../world/network.ts";
import { Timeline } from "../world/timeline.ts";
import { epochMs } from "./ambient.ts";
import type { Checker } from "./checker.ts";
import { ProaError } from "../../lib/errors.ts";

const clusterId = "70726f615f73696d756c61746f720001";
const ignore = (): void => undefined;
export const healthyNetwork = healthyConditions(2);

export class World {
  readonly timeline = new Timeline();
  readonly trace: Trace;
  readonly network: SimNetwork;
  readonly random: Random;
  readonly limits: ReplicaLimits;
  readonly ids: readonly NodeId[];
  readonly hosts: readonly ReplicaHost[];
  crashes = 0;

  constructor(
    readonly checker: Checker,
    {
      seed,
      replicas,
      write,
    }: { readonly seed: number; readonly replicas: number; readonly write: ((line: string) => void) | null },
  ) {
    const { timeline } = this;
    this.random = streamOf(seed, "world");
    this.trace = new Trace(() => timeline.now, write);
    this.network = new SimNetwork({
      seed,
      clusterId: clusterIdBytes(clusterId),
      timeline,
      trace: this.trace,
      conditions: healthyNetwork,
    });
    // Frequent snapshots and a short log, so that restarts and lagging replicas exercise `restore`.
    this.limits = {
      ...defaultReplicaLimits,
      commitNotificationMs: 0,
      snapshotEntries: pick(this.random, [3, 8, 20]),
      trailingEntries: pick(this.random, [1, 5]),
      snapshotSliceBytes: pick(this.random, [200, 65_536]),
      chunkBytesMax: pick(this.random, [1000, 65_536]),
    };
    this.ids = Array.from({ length: replicas }, (_, position) => position + 1);
    this.hosts = this.ids.map((id) => new ReplicaHost(id, this));
  }

  get leader(): ReplicaHost | null {
    return this.hosts.find(({ node }) => node?.leadership.isLeader === true) ?? null;
  }

  victim(random: Random): ReplicaHost {
    return (happens(random, 0.4) ? this.leader : null) ?? pick(random, this.hosts);
  }

  /** Advances virtual time. Returns false if the condition does not hold within `timeoutMs`. */
  runUntil(condition: () => boolean, timeoutMs: number): boolean {
    const deadline = this.timeline.now + timeoutMs;
    while (!condition()) if (!this.timeline.step(deadline)) return false;
    return true;
  }
}

export class ReplicaHost {
  private readonly disk: SimDisk;
  private running: { node: MachineNode; machine: StateMachine; clock: SimClock; transport: SimFrames } | null = null;

  constructor(
    readonly id: NodeId,
    private readonly world: World,
  ) {
    const { random, timeline, network } = world;
    const watcher = { onWrite: ignore, onWritten: ignore, onDurable: ignore, onDropped: ignore, termAt: () => 0 };
    this.disk = new SimDisk({
      id,
      random,
      cuts: random,
      timeline,
      watcher,
      wake: (notify) => notify(),
      writeMs: pick(random, [0, 2, 10]),
    });
    network.attach(id, (packet) => this.running?.transport.receive(packet));
  }

  get node(): MachineNode | null {
    return this.running?.node ?? null;
  }

  start(): void {
    if (this.running !== null) return;
    const { id, disk } = this;
    const { timeline, network, random, limits, ids, checker, trace } = this.world;
    trace.note(id, () => `n${id} starts`);
    const timer = (callback: () => void): void => {
      if (this.running?.clock === clock) callback();
    };
    const turn = (callback: () => void): void => void timeline.after(random.next(), () => timer(callback));
    const clock: SimClock = new SimClock(timeline, { timer, turn }, { offsetMs: 0 });
    const transport = new SimFrames({ self: id, clusterId: clusterIdBytes(clusterId), network, onSend: ignore });
    const machine = checker.newMachine();
    const skewMs = random.integer(-1000, 1000);
    let workMs = 0;
    let reported = 0;
    const node = new MachineNode(
      {
        id,
        cluster: "sim",
        clusterId,
        directoryNumber: disk.directoryNumber,
        version: "0.0.0",
        pid: id,
        servers: [],
        bootstrap: newMembership({ voters: ids }),
        limits,
        transportKind: "simulated",
        clusterKey: null,
      },
      {
        machine,
        codec: checker.codec,
        storage: disk.open(),
        snapshots: disk.openSnapshots(),
        transport,
        clock,
        random,
        workClock: () => (workMs += 2 * random.next()), // so that turns end within entries
        onRestored: ({ sequence }) => (reported = sequence),
        onApplied: ({ sequence }) => {
          checker.checkReported(reported, sequence);
          reported = sequence;
        },
        timeOfDay: () => epochMs + skewMs + timeline.now,
        logger: { log: (_level, event, fields) => trace.note(id, () => `n${id} ${event} ${JSON.stringify(fields)}`) },
      },
    );
    this.running = { node, machine, clock, transport };
  }

  /** Requests a snapshot on disk, and reads a backup in slices while the replica keeps running. */
  backUp(): void {
    const { running } = this;
    if (running === null) return;
    const { timeline, random, checker } = this.world;
    const { captures } = running.node;
    if (happens(random, 0.5)) captures.store(ignore);
    const done = (capture: Capture | null): void => {
      if (capture === null) return;
      const sink = new RecordSink([formatVersion], (records) =>
        checker.checkBackup(capture.sequence, records.slice(1)),
      );
      const step = (): void => {
        let slice: Uint8Array | null;
        try {
          slice = capture.source.next(random.integer(50, 5000));
        } catch (error) {
          if (error instanceof ProaError && error.code === "STOPPING") return;
          throw error;
        }
        if (slice === null) return sink.finish();
        sink.push(slice);
        timeline.after(5 * random.next(), step);
      };
      step();
    };
    captures.open({ index: captures.nextIndex, kind: "snapshot", done });
  }

  /** Cuts the power. Writes that were not synced may be lost. */
  crash(): void {
    if (this.running === null) return;
    this.world.crashes++;
    this.world.trace.note(this.id, () => `n${this.id} crashes`);
    this.stop();
    this.disk.crash();
  }

  stop(): void {
    const { running } = this;
    this.running = null;
    running?.node.stop();
    running?.clock.clear();
    running?.machine.close?.();
  }
}
