/** Reports corruption in a machine's files to the core, which obtains a snapshot, and to the operator. */
import type { EventData } from "../events/mod.ts";
import { CorruptError } from "../lib/errors.ts";
import type { Logger } from "../lib/logger.ts";
import { isRepairable, type Millis, type Raft } from "../raft/mod.ts";
import type { ReplicatedMachine } from "./state_machine.ts";

export interface RepairPorts {
  readonly raft: Raft;
  readonly machine: ReplicatedMachine;
  readonly logger: Logger;
  readonly emit: (event: EventData) => void;
  /** Whether storage has recorded the newest snapshot. */
  readonly isRecorded: () => boolean;
  /** Starts a snapshot that replaces the applied log. */
  readonly compactLog: () => void;
  /** Called when {@link Repair.corruption} appears or ends. */
  readonly onChange: () => void;
}

export class Repair {
  /** What is corrupt, with its file. Null once a snapshot is installed, or the only voter has dropped the value. */
  corruption: string | null = null;

  constructor(private readonly ports: RepairPorts) {}

  /** Call it in every turn. Throws {@link CorruptError} if the only voter cannot apply the next entry. */
  update(now: Millis): void {
    const { raft, machine, logger, emit, isRecorded, onChange } = this.ports;
    const files = machine.files ?? null;
    if (files === null) return;
    if (this.corruption === null && files.corruption === null) {
      if (isRecorded()) files.recordCorruption(null);
      return;
    }
    const hasPeers = isRepairable(raft.view);
    const { log } = raft.view;
    if (!hasPeers && (machine.isStuck === true || log.isNextCorrupt))
      throw new CorruptError(`cannot apply entry ${machine.appliedIndex + 1}: ${files.corruption}`);
    if (!hasPeers && log.corrupt.length === 0) files.forgetCorruption();
    const [before, found] = [this.corruption, files.corruption];
    this.corruption = hasPeers ? (before ?? found) : found;
    if (hasPeers) files.recordCorruption(this.corruption);
    if (before === null && found !== null) {
      const hint = hasPeers
        ? "the replica repairs itself with a snapshot from the leader; check the disk"
        : "no other voter can repair the replica: overwrite or delete the affected keys and compact the history, or restore a backup";
      logger.log("error", "replica corrupt", { reason: found, hint });
      emit({ kind: "corruption-found", facts: { problem: found } });
      raft.requestRepair(now);
    }
    if ((before === null) === (this.corruption === null)) return;
    // The next start must need neither the entry that holds the value nor, once it is dropped, the value itself.
    if (!hasPeers) this.ports.compactLog();
    onChange();
  }

  /** A snapshot has replaced the state, and the log that it covers. */
  onInstalled(): void {
    if (this.corruption !== null) this.ports.logger.log("warn", "replica repaired");
    this.corruption = null;
    this.ports.machine.files?.forgetCorruption();
  }
}
