/** Submits the commands and queries of one etcd client to the service layer, and decodes the responses. */
import { ByteReader } from "../../lib/byte_reader.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Consistency } from "../../store/groups/mod.ts";
import type { Caller } from "../../service/access/caller.ts";
import { type CallTemplate, Coalescer } from "../../service/coalescer.ts";
import type { ServiceContext } from "../../service/context.ts";
import { type CommandResult, readResult } from "../../wire/mod.ts";
import { etcdError } from "./errors.ts";
import type { Reservation } from "../../lib/memory/mod.ts";
import { pieceSizesOf } from "../../service/limits.ts";

/** The request timeout of etcd. Clients with a shorter deadline give up on their own. Milliseconds. */
export const requestTimeoutMs = 7000;
/** etcd runs a range for as long as its client waits, so a read waits this much longer for memory. Milliseconds. */
export const memoryWaitMs = 53_000;

export type Append = (writer: ByteWriter) => void;

/** Called once. The outcome is valid only during the callback. */
export type Callback<T> = (outcome: T | ProaError) => void;

export class StoreAccess {
  private readonly writes: Coalescer;
  private readonly gets: Partial<Record<Consistency, Coalescer>>;

  constructor(
    private readonly service: ServiceContext,
    private readonly caller: Caller,
    /** The newest revision of a write that this port acknowledged to any client of the space. */
    readonly acknowledged: { revision: number },
    /** Set for one call: the access of its client, and the reservation that keeps the memory for its results. */
    private readonly call: { readonly client: StoreAccess; readonly memory: Reservation } | null = null,
  ) {
    this.writes = call?.client.writes ?? new Coalescer(service, this.template("write", "linearizable"));
    this.gets = call?.client.gets ?? {};
  }

  /** The same access for one call. */
  within(memory: Reservation): StoreAccess {
    return new StoreAccess(this.service, this.caller, this.acknowledged, { client: this, memory });
  }

  get memory(): Reservation | undefined {
    return this.call?.memory;
  }

  /** The size limit of a response that is assembled in memory. */
  get responseBytesMax(): number {
    return this.service.limits.rangeResponseBytesMax;
  }

  /**
   * For a call that starts again if other clients change its keys. The returned function throws once the request timeout
   * has passed. Call it only after an attempt that had no effect.
   */
  retries(): () => void {
    const { clock } = this.service;
    const deadline = clock.now() + requestTimeoutMs;
    return () => {
      if (clock.now() >= deadline) throw etcdError("tooManyRequests");
    };
  }

  /** Runs the command that `append` writes. Throws what `append` throws. */
  write(append: Append, done: Callback<CommandResult>): void {
    this.writes.submit(
      append,
      (outcome) => {
        if (outcome instanceof ProaError) return done(outcome);
        const result = readResult(outcome);
        this.acknowledged.revision = Math.max(this.acknowledged.revision, result.revision);
        done(result);
      },
      this.memory,
    );
  }

  /** Runs the query for one key that `append` writes. */
  get(append: Append, requested: Consistency, done: Callback<ByteReader>): void {
    const consistency = this.effectiveConsistency(requested);
    const gets = (this.gets[consistency] ??= new Coalescer(this.service, this.template("read", consistency)));
    gets.submit(append, done);
  }

  /** The result of one command. Its body is a copy. */
  run(append: Append): Promise<CommandResult> {
    return new Promise((resolve, reject) => {
      this.write(append, (outcome) => {
        if (outcome instanceof ProaError) reject(outcome);
        else resolve(outcome.body === undefined ? outcome : { ...outcome, body: new Uint8Array(outcome.body) });
      });
    });
  }

  /** A copy of the responses to `count` queries, which all see the same state. */
  read(append: Append, count: number, consistency: Consistency = "linearizable"): Promise<ByteReader> {
    return this.submit(this.template("read", this.effectiveConsistency(consistency)), append, count);
  }

  /** A copy of the results of `count` commands, which share one log entry. The commands must not change keys. */
  runAll(append: Append, count: number): Promise<ByteReader> {
    return this.submit(this.template("write", "linearizable"), append, count);
  }

  private submit(template: CallTemplate, append: Append, count: number): Promise<ByteReader> {
    const { pipeline, group, limits } = this.service;
    const writer = new ByteWriter();
    append(writer);
    // Unlike the native client, etcd clients do not retry after an overload error.
    const request = {
      ...template,
      group,
      hops: 0,
      count,
      body: writer.take(),
      waitsIfOverloaded: true,
      memory: this.memory,
      memoryWaitMs,
      pageBytesMax: pieceSizesOf(limits).page,
    };
    return new Promise((resolve, reject) => {
      pipeline.submit(request, (outcome) => {
        if (outcome.kind === "failed") reject(outcome.error);
        else resolve(new ByteReader(new Uint8Array(outcome.body)));
      });
    });
  }

  /** A follower acknowledges a write before it applies it. A serializable read in that interval must see the write. */
  private effectiveConsistency(requested: Consistency): Consistency {
    if (requested !== "stale") return requested;
    const { node, group } = this.service;
    return (node.hosts(group) ? node.view(group).revision : 0) < this.acknowledged.revision
      ? "linearizable"
      : requested;
  }

  private template(kind: CallTemplate["kind"], consistency: Consistency): CallTemplate {
    return {
      kind,
      consistency,
      caller: this.caller,
      label: `etcd ${kind}`,
      timeoutMs: requestTimeoutMs,
      hasOwnLimits: true,
    };
  }
}
