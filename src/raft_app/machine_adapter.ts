/** Adapts an application's typed state machine to the driver: decodes commands, drops duplicates, encodes snapshots. */
import { ByteReader } from "../lib/byte_reader.ts";
import { crc32 } from "../lib/checksum.ts";
import { CorruptError, UnknownVersionError } from "../lib/errors.ts";
import type { Entry, Index } from "../raft/mod.ts";
import type { ImageSink, ImageSource, Machine } from "../driver/mod.ts";
import { type BatchId, type EncodedCommand, machineFormat, readBatch } from "./batch.ts";
import { messagePack } from "./codec.ts";
import { isIterator, RecordSink, RecordSource } from "./records.ts";
import { Sessions, type SessionsState, type StoredRequest } from "./sessions.ts";
import { type Codec, type Outcome, RejectedError, type StateMachine } from "./types.ts";

/** The proposer of this replica, as the adapter sees it. */
export interface OutcomeListener {
  owns(batch: BatchId): boolean;
  /** The listener's oldest batch was applied. */
  onApplied(outcomes: readonly Outcome[]): void;
  onRestored(): void;
}

/** The first record of a snapshot. */
interface SnapshotHeader extends SessionsState {
  readonly sequence: number;
  readonly isStream: boolean;
}

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

export class MachineAdapter implements Machine {
  readonly format = machineFormat;
  readonly isApplying = false;
  appliedIndex: Index = 0;
  /** The number of commands passed to the application. */
  revision = 0;
  sessions = new Sessions();
  listener: OutcomeListener | null = null;
  /** The latest snapshot that iterates over the live state. */
  private stream: RecordSource | null = null;

  constructor(
    readonly application: StateMachine,
    readonly codec: Codec,
  ) {}

  apply({ kind, index, payload }: Entry): boolean {
    if (this.stream?.isDone === false) return false;
    if (kind === "commands") {
      const error = machineFormat.check(payload);
      if (error !== null) throw new UnknownVersionError(`Cannot apply entry ${index}: ${error}`);
      const reader = new ByteReader(payload.subarray(1));
      while (reader.remaining > 0) this.applyBatch(readBatch(reader));
    }
    this.appliedIndex = index;
    return true;
  }

  /** Copies a value that leaves the state machine, so that the caller shares no object with the replicated state. */
  detach(value: unknown): unknown {
    return typeof value === "object" && value !== null ? this.codec.decode(this.codec.encode(value)) : value;
  }

  private applyBatch(batch: ReturnType<typeof readBatch>): void {
    if (!this.sessions.advance(batch)) return;
    const listener = this.listener?.owns(batch) === true ? this.listener : null;
    const outcomes: Outcome[] = [];
    for (const command of batch.commands) {
      const hasId = command.requestId.length > 0;
      const outcome = hasId ? this.applyOnce(command, batch.time) : this.applyCommand(command, batch.time);
      if (listener === null) continue;
      const isShared = !hasId && outcome.status === "applied" && typeof outcome.result === "object";
      outcomes.push(isShared ? { ...outcome, result: this.detach(outcome.result) } : outcome);
    }
    listener?.onApplied(outcomes);
  }

  private applyOnce(command: EncodedCommand, time: number): Outcome {
    const id = utf8.decode(command.requestId);
    const fingerprint = crc32(command.bytes);
    let stored = this.sessions.find(id);
    if (stored === undefined) {
      const outcome = this.applyCommand(command, time);
      stored = { id, fingerprint, sequence: this.revision, result: this.storedForm(outcome) };
      this.sessions.remember(stored);
    }
    if (stored.fingerprint !== fingerprint)
      return { status: "notApplied", reason: "invalid", message: "The request id was used for a different command" };
    if (typeof stored.result === "string") return { status: "notApplied", reason: "rejected", message: stored.result };
    const result = stored.result === null ? undefined : this.codec.decode(new Uint8Array(stored.result));
    return { status: "applied", result, sequence: stored.sequence };
  }

  private storedForm(outcome: Outcome): StoredRequest["result"] {
    if (outcome.status !== "applied") return outcome.message.toWellFormed();
    return outcome.result === undefined ? null : new Uint8Array(this.codec.encode(outcome.result));
  }

  private applyCommand({ bytes }: EncodedCommand, time: number): Outcome {
    const sequence = ++this.revision;
    try {
      // Decoded values may be views of their input, and the log still owns the payload.
      const result = this.application.apply(this.codec.decode(new Uint8Array(bytes)), { sequence, time });
      if (typeof result === "object" && result !== null && "then" in result && typeof result.then === "function")
        throw new TypeError("apply must be synchronous");
      return { status: "applied", result, sequence };
    } catch (error) {
      if (error instanceof RejectedError) return { status: "notApplied", reason: "rejected", message: error.message };
      throw new Error(`The state machine failed to apply command ${sequence}: ${String(error)}`, { cause: error });
    }
  }

  snapshot(): ImageSource {
    const { codec } = this;
    const state = this.application.snapshot();
    const fields: SnapshotHeader = { ...this.sessions.state, sequence: this.revision, isStream: isIterator(state) };
    const header = messagePack.encode(fields);
    if (!isIterator(state)) return new RecordSource([header, codec.encode(state)].values());
    function* records(parts: Iterable<unknown>): Generator<Uint8Array> {
      yield header;
      for (const part of parts) yield codec.encode(part);
    }
    return (this.stream = new RecordSource(records(state)));
  }

  restore(index: Index): ImageSink {
    return new RecordSink(([first, ...records]) => {
      if (first === undefined) throw new CorruptError("the snapshot has no header");
      const header = messagePack.decode(first) as SnapshotHeader;
      const parts = records.values().map((record) => this.codec.decode(record));
      this.stream?.close();
      this.application.restore(header.isStream ? parts : parts.next().value);
      this.sessions = new Sessions(header);
      this.revision = header.sequence;
      this.appliedIndex = index;
      this.listener?.onRestored();
    });
  }
}
