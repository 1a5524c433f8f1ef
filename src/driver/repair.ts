/** Reports the corruption that a machine could not repair to the operator, and to the core if a snapshot can repair it. */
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
  /** What is corrupt, with its file. Null once a snapshot is installed, or the value is repaired or dropped. */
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
    const { log, needsRepair } = raft.view;
    const isStuck = machine.isStuck === true;
    if (!hasPeers && (isStuck || (log.isNextCorrupt && files.needsTransfer)))
      throw new CorruptError(`cannot apply entry ${machine.appliedIndex + 1}: ${files.corruption}`);
    if (!hasPeers && log.corrupt.length === 0) files.forgetCorruption();
    const needsTransfer = hasPeers && (needsRepair || isStuck || files.needsTransfer);
    const before = this.corruption;
    const found = files.corruption;
    this.corruption = needsTransfer ? (before ?? found) : found;
    if (needsTransfer) files.recordCorruption(this.corruption);
    if (found !== null && (before === null || (needsTransfer && !needsRepair))) {
      const hint = needsTransfer
        ? "the replica repairs itself with a snapshot from the leader; check the disk"
        : "no member that responds has an intact copy: start the missing members, overwrite or delete the affected keys and compact the history, or restore a backup";
      logger.log("error", "replica corrupt", { reason: found, hint });
      emit({ kind: "corruption-found", facts: { problem: found } });
      if (needsTransfer) raft.requestRepair(now);
      else this.ports.compactLog(); // the next start must not need the entry that holds the value
    } else if (before !== null && this.corruption === null) this.ports.compactLog(); // nor a value that was dropped
    else return;
    onChange();
  }

  /** A snapshot has replaced the state, and the log that it covers. */
  onInstalled(): void {
    if (this.corruption !== null) this.ports.logger.log("warn", "replica repaired");
    this.corruption = null;
    this.ports.machine.files?.forgetCorruption();
  }
}
