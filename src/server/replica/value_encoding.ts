/**
 * Decides whether a replica encodes `Buffer` and `undefined` exactly. Decoding never depends on this.
 *
 * Format (0.2.0): the log holds commands in the plain encoding. Such a cluster keeps that encoding, because its program
 * may rely on it, and a request id identifies its command by the bytes.
 */
import { join } from "node:path";
import { z } from "zod";
import type { NodeReport } from "../../api/node_status.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { MachineNode } from "../../raft_app/mod.ts";
import { systemClock } from "../../runtime/system_clock.ts";
import type { PeerApi } from "../../service/routing/peer_api.ts";
import { codecFile, isUnrecordedPlain, readStateJson, writeCodecRecord } from "../../storage/mod.ts";

/** Null while the members have to be asked. */
const record = z.object({ format: z.literal(1), exact_values: z.boolean().nullable() });
const surveyTimeoutMs = 1000;
const surveyPauseMs = { min: 50, max: 10_000 };

/** Null if the directory has no record. Throws DATA_CORRUPT. */
export function readCodecRecord(data: string): z.infer<typeof record> | null {
  return readStateJson(join(data, codecFile), record);
}

export class ValueEncoding {
  private isDecided = false;
  private readonly exactPeers = new Set<NodeId>();
  private cancelSurvey: (() => void) | null = null;

  /** Call it before the node's first turn. `option` overrides the record in the directory `data`. */
  constructor(
    private readonly node: MachineNode,
    private readonly data: string,
    option: boolean | undefined,
  ) {
    this.store(option ?? this.recorded());
  }

  /** Unless the encoding is decided, asks the members once a leader is known, because a majority is running then. */
  start(api: PeerApi, onError: (error: unknown) => void): void {
    if (this.isDecided) return;
    const { node } = this;
    const schedule = (pauseMs: number): void => {
      if (this.isDecided || node.closeReason !== null) return;
      const next = (): void => schedule(Math.min(2 * pauseMs + surveyPauseMs.min, surveyPauseMs.max));
      this.cancelSurvey = systemClock.at(systemClock.now() + pauseMs, () => void this.survey(api).then(next, onError));
    };
    const awaitLeader = (): void => {
      if (node.leadership.leader !== null && node.listeners.delete(awaitLeader)) schedule(0);
    };
    node.listeners.add(awaitLeader);
    awaitLeader();
  }

  stop(): void {
    this.cancelSurvey?.();
  }

  private recorded(): boolean | null {
    const stored = readCodecRecord(this.data);
    if (stored !== null) return stored.exact_values;
    return isUnrecordedPlain(this.data, this.node.group.raft.view.membership) ? false : null;
  }

  private store(isExact: boolean | null): void {
    writeCodecRecord(this.data, isExact);
    this.isDecided = isExact !== null;
    if (isExact === null) this.node.holdCommands();
    else this.node.setExactValues(isExact);
  }

  /** A member that does not respond is asked again later, and delays commands only once. */
  private async survey(api: PeerApi): Promise<void> {
    const { node, exactPeers } = this;
    const peers = node.servers.filter(({ id }) => id !== node.id && !exactPeers.has(id));
    const results = await Promise.all(peers.map((peer) => api.statusOf(peer, { timeoutMs: surveyTimeoutMs })));
    if (node.closeReason !== null) return;
    const reports = results.flatMap(({ value }) => (value?.cluster_id === node.clusterId ? value : []));
    if (reports.some(isPlain)) return this.store(false);
    for (const { node_id: id } of reports) exactPeers.add(id);
    if (reports.length === peers.length) this.store(true);
    else node.setExactValues(true);
  }
}

function isPlain(report: NodeReport): boolean {
  return "exact_values" in report && report.exact_values === false;
}
