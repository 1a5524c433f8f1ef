/**
 * Finds the nodes whose disks complete no write. Such a node still responds to heartbeats, so Raft considers it up. All
 * groups of a node share one write queue, so one completed write in any group ends a stall: a slow disk is not stalled.
 */
import type { Logger } from "../../lib/logger.ts";
import type { GroupId, Index, Millis, NodeId, RaftState } from "../../raft/mod.ts";
import type { Node } from "../../store/groups/mod.ts";
import { stalledDiskText } from "../../lib/alarms.ts";
import type { Report, Stall } from "./report.ts";

/** Reports that are further apart show a pause or a partition, during which the peer could acknowledge nothing. */
const reportGapMsMax = 2500;

/** Compatibility (0.5.0): a node does not report its disk, so the leaders of its groups watch its acknowledgements. */
interface OlderPeer {
  readonly process: number;
  readonly wait: Wait;
  /** The groups that the peer hosts, with the last index that it has reported as durable. */
  readonly durable: Map<GroupId, Index>;
  heardAt: Millis;
}

export class DiskStalls {
  /** The stalled nodes of the whole cluster, with the duration of each stall. */
  all: ReadonlyMap<NodeId, Millis> = new Map();
  /** The stalls that this node has measured itself. */
  measured: readonly Stall[] = [];
  private readonly own = new Wait();
  private readonly olderPeers = new Map<NodeId, OlderPeer>();

  constructor(
    private readonly node: Node,
    private readonly logger: Logger,
  ) {}

  /** Call about once a second. `now` excludes the pauses of this process. */
  measure(now: Millis): void {
    const groups = this.node.hostedGroups.map((group) => this.node.inspect(group));
    const waiting = groups.filter(({ persistedSeq, persistSeq }) => persistedSeq < persistSeq);
    this.own.sample({ waiting, progress: sum(groups.map(({ persistedSeq }) => persistedSeq)) }, now);
  }

  onReport(from: NodeId, { stalls, process, logs }: Report, now: Millis): void {
    if (stalls !== undefined) return void this.olderPeers.delete(from);
    const known = this.olderPeers.get(from);
    const isContinuous = known?.process === process && now - known.heardAt <= reportGapMsMax;
    const peer: OlderPeer = isContinuous ? known : { process, wait: new Wait(), durable: new Map(), heardAt: now };
    this.olderPeers.set(from, peer);
    peer.heardAt = now;
    for (const [group, , durableIndex] of logs) peer.durable.set(group, durableIndex);
    const led = this.node.ledGroups.flatMap((group) => {
      const raft = this.node.inspect(group);
      const progress = raft.role.kind === "leader" ? raft.role.progress.get(from) : undefined;
      // A peer that is silent in `default` is known to be down. In another group, its new term may wait for its disk.
      if (progress === undefined || !peer.durable.has(group) || (group === 0 && progress.isLost)) return [];
      return [{ raft, progress }];
    });
    const isInstalling = led.some(({ progress }) => progress.sending !== null);
    const waiting = led.filter(({ raft, progress }) => progress.awaitsAppendResponse(raft.log.firstIndex));
    const progress = sum([...peer.durable.values(), ...led.map((each) => each.progress.matchIndex)]);
    peer.wait.sample({ waiting: isInstalling ? [] : waiting.map(({ raft }) => raft), progress }, now);
  }

  /** Combines the measurements with the reports of the peers that are up, and logs the changes. */
  update(peers: readonly (readonly [NodeId, { readonly report: Report }])[]): void {
    const { node, logger } = this;
    const inferred = peers.map(([id]): Stall => [id, this.olderPeers.get(id)?.wait.stalledMs ?? 0]);
    this.measured = [[node.id, this.own.stalledMs] as const, ...inferred].filter(([, ms]) => ms > 0);
    const reported = peers.flatMap(([, { report }]) => report.stalls ?? []).filter(([id]) => id !== node.id);
    const all = new Map([...reported, ...this.measured].sort(([a, aMs], [b, bMs]) => a - b || aMs - bMs));
    for (const [id, ms] of all)
      if (!this.all.has(id)) logger.log("warn", stalledDiskText({ node: id, stalled_ms: ms }), { hint });
    for (const id of this.all.keys())
      if (!all.has(id) && (id === node.id || peers.some(([peer]) => peer === id)))
        logger.log("info", `the disk of node ${id} is no longer stalled`);
    this.all = all;
  }
}

const hint = "run proa doctor";

interface WaitSample {
  /** The groups that wait for a write. */
  readonly waiting: readonly Readonly<RaftState>[];
  /** Any number that changes when a write completes. */
  readonly progress: number;
}

/** How long writes have waited without any progress. */
class Wait {
  /** 0 until the wait exceeds the time after which a leader would give up on its own disk (rule P16). */
  stalledMs: Millis = 0;
  private start: { readonly at: Millis; readonly progress: number } | null = null;

  sample({ waiting, progress }: WaitSample, now: Millis): void {
    if (waiting.length === 0) this.start = null;
    else if (this.start?.progress !== progress) this.start = { at: now, progress };
    const waitedMs = Math.round(now - (this.start?.at ?? now));
    const isStalled = this.stalledMs > 0 || waiting.every(({ diskStallMs }) => waitedMs >= diskStallMs);
    this.stalledMs = isStalled ? waitedMs : 0;
  }
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
