/** How the services reach the store: what arrives about the same time becomes one request, which costs the cluster little more than a single one. */
import type { Caller } from "../../service/access/caller.ts";
import type { Gateway, ServiceOutcome } from "../../service/routing/gateway.ts";
import { ByteReader } from "../../lib/byte_reader.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Clock, Consistency } from "../../node/mod.ts";
import { type CommandLimits, type CommandResult, readResult, validateCommands } from "../../wire/mod.ts";
import { Company } from "./coalescer.ts";

/** How long a request may take: as etcd has it. Clients that wait for less give up themselves. Milliseconds. */
export const requestTimeoutMs = 7000;

/** The most commands in one request: what a leader takes in one entry. Bytes. */
const batchBytesMax = 256 * 1024;
/** The most gets in one request: each may be answered with a value of the largest size. */
const batchGetsMax = 32;
const batchCommandsMax = 1024;
/** How long a request waits that the cluster was too busy for. Milliseconds. */
const busyMs = 50;
/** What may wait so. Bytes. */
const waitingBytesMax = 64 * 1024 * 1024;

export type Append = (writer: ByteWriter) => void;

/** Called once. What it is given is valid only during the call. */
export type Done<T> = (outcome: T | ProaError) => void;

type StoreRequest = Omit<Parameters<Gateway["submit"]>[0], "group" | "hops" | "timeoutMs" | "caller">;

interface Batch<T> {
  readonly writer: ByteWriter;
  readonly waiting: Done<T>[];
}

/** The first room of a batch; one takes as much as the last, so that it need not grow. Bytes. */
const batchBytesMin = 1024;

export class StoreAccess {
  private expectedBytes = batchBytesMin;
  private commands: Batch<CommandResult> | null = null;
  private waitingBytes = 0;
  private readonly gets = new Map<Consistency, Batch<ByteReader>>();
  private readonly writers: Company;
  private readonly readers: Company;

  constructor(
    private readonly gateway: Gateway,
    private readonly clock: Clock,
    private readonly limits: CommandLimits,
    /** In whose name it asks, and the group of which space. */
    private readonly of: { readonly user: Caller; readonly group: number },
  ) {
    this.writers = new Company(clock, () => this.sendCommands());
    this.readers = new Company(clock, () => this.sendGets());
  }

  /** Runs the command that `append` writes, which must be valid; it may throw a {@link ProaError}, and then writes nothing. */
  write(append: Append, done: Done<CommandResult>): void {
    const batch = this.commands ?? this.openCommands();
    const { length } = batch.writer;
    append(batch.writer);
    this.writers.arrived(batch.waiting.push(done));
    const isLarge = batch.writer.length > batchBytesMax || batch.waiting.length === batchCommandsMax;
    if (isLarge || batch.writer.length - length > batchBytesMax / 2) this.sendCommands();
  }

  /** Asks for one key, by the query that `append` writes. */
  get(append: Append, consistency: Consistency, done: Done<ByteReader>): void {
    let batch = this.gets.get(consistency);
    if (batch === undefined) {
      batch = { writer: new ByteWriter(1024), waiting: [] };
      this.gets.set(consistency, batch);
    }
    append(batch.writer);
    this.readers.arrived(batch.waiting.push(done));
    if (batch.waiting.length < batchGetsMax) return;
    this.gets.delete(consistency);
    this.ask(batch, consistency);
  }

  /** The result of one command, which is checked before. Its body is a copy. */
  run(append: Append): Promise<CommandResult> {
    const command = new ByteWriter();
    append(command);
    const check = validateCommands(command.peek(), this.limits);
    if (!check.ok) throw new ProaError(check.code, check.message);
    return new Promise((resolve, reject) => {
      this.write(
        (writer) => writer.bytes(command.peek()),
        (outcome) => {
          if (outcome instanceof ProaError) reject(outcome);
          else resolve(outcome.body === undefined ? outcome : { ...outcome, body: new Uint8Array(outcome.body) });
        },
      );
    });
  }

  /** The answers to `count` queries, all from one state, as a copy. */
  read(append: Append, count: number, consistency: Consistency = "linearizable"): Promise<ByteReader> {
    const writer = new ByteWriter();
    append(writer);
    return new Promise((resolve, reject) => {
      const done: Done<ByteReader> = (outcome) => {
        if (outcome instanceof ProaError) reject(outcome);
        else resolve(new ByteReader(new Uint8Array(outcome.bytes(outcome.remaining))));
      };
      this.submit({ kind: "read", consistency, count, body: writer.take() }, done);
    });
  }

  private openCommands(): Batch<CommandResult> {
    const writer = new ByteWriter(this.expectedBytes);
    writer.u8(0); // the entry that takes over these bytes writes its version here
    this.commands = { writer, waiting: [] };
    return this.commands;
  }

  private sendCommands(): void {
    const { commands } = this;
    this.commands = null;
    if (commands === null || commands.waiting.length === 0) return;
    const { writer, waiting } = commands;
    const body = writer.peek().subarray(1); // nothing else is written there
    this.expectedBytes = Math.max(batchBytesMin, Math.min(batchBytesMax, Math.ceil(writer.length * 1.1)));
    const request = { kind: "write", consistency: "linearizable", count: waiting.length, body, inFrame: true } as const;
    const answered = this.writers.left(waiting.length);
    this.submit(request, (outcome) => {
      answered();
      for (const done of waiting) done(outcome instanceof ProaError ? outcome : readResult(outcome));
    });
  }

  private sendGets(): void {
    const batches = [...this.gets];
    this.gets.clear();
    for (const [consistency, batch] of batches) this.ask(batch, consistency);
  }

  private ask({ writer, waiting }: Batch<ByteReader>, consistency: Consistency): void {
    const answered = this.readers.left(waiting.length);
    this.submit({ kind: "read", consistency, count: waiting.length, body: writer.peek() }, (outcome) => {
      answered();
      for (const done of waiting) done(outcome);
    });
  }

  /**
   * A request that the cluster is too busy for waits here and is sent again: clients of etcd take its refusal for an error of their own,
   * where those of ours try again.
   */
  private submit(request: StoreRequest, done: Done<ByteReader>, deadline = this.clock.now() + requestTimeoutMs): void {
    const timeoutMs = Math.max(1, Math.floor(deadline - this.clock.now()));
    this.gateway.submit(
      { ...request, caller: this.of.user, group: this.of.group, hops: 0, timeoutMs },
      (outcome: ServiceOutcome) => {
        if (outcome.kind === "done") return done(new ByteReader(outcome.body));
        const { error } = outcome;
        const { length } = request.body;
        const canWait = error.code === "OVERLOADED" && error.applied === "no" && timeoutMs > 2 * busyMs;
        if (!canWait || this.waitingBytes + length > waitingBytesMax) return done(error);
        this.waitingBytes += length;
        this.clock.at(this.clock.now() + busyMs, () => {
          this.waitingBytes -= length;
          this.submit(request, done, deadline);
        });
      },
    );
  }
}
