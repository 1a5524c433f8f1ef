/**
 * Merges the single-command or single-query calls of one client into one request, by group commit: a batch leaves at
 * the end of the event-loop turn, or, while many calls are in flight, when their responses have arrived.
 * Each call is authorized and audited on its own, and no call fails because of another.
 */
import type { Rules } from "../auth/rules.ts";
import { ByteReader, u32At } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import type { ProaError } from "../lib/errors.ts";
import { areSingleKeyCommands, payloadHeaderBytesMax, resultsEnd } from "../wire/mod.ts";
import type { ServiceContext } from "./context.ts";
import { nodeTimeoutMs } from "./limits.ts";
import { deliver, isCausedByContent, type ServiceOutcome, type ServiceRequest } from "./request.ts";
import { copies } from "./routing/claims.ts";
import type { RouteOutcome } from "./routing/pending.ts";
import { mark } from "../lib/simulation.ts";
import type { Reservation } from "../lib/memory/mod.ts";
import { smallUploadBytesMax } from "../net/http/upload.ts";

/** Appends one command or query. It may throw a {@link ProaError}. */
export type Encode = (writer: ByteWriter) => void;

/** Called once, with a reader at the response to the call. The bytes are valid only during the callback. */
export type OnResponse = (response: ByteReader | ProaError) => void;

/** What all merged calls have in common. */
export type CallTemplate = Required<
  Pick<ServiceRequest, "kind" | "consistency" | "caller" | "label" | "timeoutMs" | "hasOwnLimits">
>;

interface OpenBatch {
  readonly writer: ByteWriter;
  /** The access policy under which the first call was authorized. */
  readonly rules: Rules;
  readonly calls: MergedCall[];
}

interface MergedCall {
  /** The position of its command or query in the batch. */
  readonly start: number;
  readonly end: number;
  readonly done: OnResponse;
}

const batchBytesMin = 1024;
/** The usual size of a full log entry. */
const batchBytesMax = 256 * 1024;
/**
 * A call that is larger, or whose results are, runs on its own, so that no small call waits with it. Both limits grow with
 * the memory budget, up to a full batch. Bytes.
 */
const mergedBytesMin = { call: 64 * 1024, results: smallUploadBytesMax };
const mergedShare = 1 / 2048;
/** Fewer reads are merged, because each may return a value of the maximum size. */
const callsMax = { write: 1024, read: 32 } as const;
/** With fewer calls in flight, waiting would add latency and save little. */
const busyCallsMin = 8;
/** The longest wait for an earlier batch, which may be stuck at an unreachable leader. Milliseconds. */
const waitMsMax = 5;
/** Room before the commands, where the log entry that adopts them writes its header. */
const headroom = new Uint8Array(payloadHeaderBytesMax);

export class Coalescer {
  private open: OpenBatch | null = null;
  /** The size of the last batch, so that the buffer of the next one need not grow. */
  private expectedBytes = batchBytesMin;
  private callsInFlight = 0;
  /** Set while the open batch waits for a response. */
  private cancelWait: (() => void) | null = null;

  constructor(
    private readonly context: ServiceContext,
    private readonly template: CallTemplate,
  ) {}

  /** Throws what `encode` throws, and then does not call `done`. A transaction that reads needs the `memory` of its call. */
  submit(encode: Encode, done: OnResponse, memory?: Reservation): void {
    const batch = this.open ?? this.begin();
    const { writer, calls, rules } = batch;
    const start = writer.length;
    try {
      encode(writer);
    } catch (error) {
      writer.truncate(start);
      throw error;
    }
    const call = { start, end: writer.length, done };
    const isBulk =
      writer.length - start > this.mergedBytesMax("call") ||
      (memory !== undefined && !this.takeResults(batch, call, memory));
    if (isBulk || (rules.enabled && !this.context.pipeline.accepts(this.single(batch, call)))) {
      const request = { ...this.requestOf(writer.peek().slice(start), 1), memory, isPaid: true };
      writer.truncate(start);
      return this.context.pipeline.submit(request, (outcome) => respond(call, outcome));
    }
    calls.push(call);
    if (writer.length > batchBytesMax || calls.length === callsMax[this.template.kind]) this.flush();
  }

  private mergedBytesMax(part: keyof typeof mergedBytesMin): number {
    return Math.max(mergedBytesMin[part], Math.min(batchBytesMax, mergedShare * this.context.limits.workBytesMax));
  }

  /** A batch never waits for memory, so a call joins it only if its results are small or get their memory now. */
  private takeResults(batch: OpenBatch, call: MergedCall, memory: Reservation): boolean {
    const { node, group, pipeline } = this.context;
    const request = this.single(batch, call);
    if (areSingleKeyCommands(request.body) || pipeline.precheck(request) !== null) return true;
    const bytes = node.bytesReadBy(group, request.body);
    if (bytes <= mergedBytesMin.results) return true;
    return bytes <= this.mergedBytesMax("results") && memory.tryTake(copies.local * bytes);
  }

  private begin(): OpenBatch {
    const { clock, access } = this.context;
    const writer = new ByteWriter(this.expectedBytes);
    writer.bytes(headroom);
    if (this.callsInFlight < busyCallsMin) clock.defer(this.flush);
    else this.cancelWait = clock.at(clock.now() + waitMsMax, this.flush);
    return (this.open = { writer, rules: access.rules, calls: [] });
  }

  private readonly flush = (): void => {
    this.cancelWait?.();
    this.cancelWait = null;
    const batch = this.open;
    this.open = null;
    if (batch === null || batch.calls.length === 0) return;
    const { writer, rules, calls } = batch;
    const { pipeline, router, clock } = this.context;
    this.expectedBytes = Math.max(batchBytesMin, Math.min(2 * batchBytesMax, Math.ceil(writer.length * 1.1)));
    const merged = {
      ...this.requestOf(writer.peek().subarray(headroom.length), calls.length),
      inFrame: true,
      isMerged: true,
    };
    const deadline = clock.now() + nodeTimeoutMs(merged.timeoutMs);
    // Without authentication only the format can be wrong, and one pass over the batch checks that.
    if (!rules.enabled && !pipeline.accepts(merged)) return this.split(batch, deadline);
    this.callsInFlight += calls.length;
    router.route(merged, rules, deadline, (outcome) => {
      this.callsInFlight -= calls.length;
      if (this.cancelWait !== null && this.callsInFlight < busyCallsMin) clock.defer(this.flush);
      this.distribute(batch, outcome, deadline);
    });
  };

  private distribute(batch: OpenBatch, outcome: RouteOutcome, deadline: number): void {
    if (outcome.kind === "done") this.distributeResponses(batch, outcome);
    else if (outcome.kind === "policyChanged" || this.shouldSplit(outcome.error)) this.split(batch, deadline);
    else for (const call of batch.calls) this.complete(batch, call, outcome);
  }

  private distributeResponses(batch: OpenBatch, { body, appliedIndex }: ServiceOutcome & { kind: "done" }): void {
    const needsCompletion = this.context.pipeline.needsCompletion(batch.rules);
    const reader = new ByteReader(body);
    for (const call of batch.calls) {
      const start = reader.position;
      const end = this.template.kind === "write" ? resultsEnd(body, start, 1) : start + 4 + u32At(body, start);
      if (needsCompletion) this.complete(batch, call, { kind: "done", body: body.subarray(start, end), appliedIndex });
      else deliver(call.done, reader);
      reader.skip(end - reader.position);
    }
  }

  private complete(batch: OpenBatch, call: MergedCall, outcome: ServiceOutcome): void {
    respond(call, this.context.pipeline.complete(this.single(batch, call), batch.rules, outcome));
  }

  /** Runs each call separately. Nothing was applied, and the cause may be one call, such as a put over the quota. */
  private split(batch: OpenBatch, deadline: number): void {
    mark("coalescer: batch split");
    const { pipeline, clock } = this.context;
    const timeoutMs = Math.max(1, Math.floor(deadline - clock.now()));
    for (const call of batch.calls)
      pipeline.submit({ ...this.single(batch, call), timeoutMs, isPaid: true }, (outcome) => respond(call, outcome));
  }

  private single({ writer }: OpenBatch, { start, end }: MergedCall): ServiceRequest {
    return this.requestOf(writer.peek().subarray(start, end), 1);
  }

  private shouldSplit(error: ProaError): boolean {
    const mayBeTooLarge = this.template.kind === "read" && error.code === "OVERLOADED";
    return mayBeTooLarge || error.code === "UNAUTHORIZED" || isCausedByContent(error);
  }

  private requestOf(body: Uint8Array, count: number): ServiceRequest {
    const { kind, consistency, caller, label, timeoutMs } = this.template;
    return {
      kind,
      consistency,
      caller,
      label,
      timeoutMs,
      group: this.context.group,
      hops: 0,
      count,
      body,
      waitsIfOverloaded: kind === "write" || count === 1,
      hasOwnLimits: this.template.hasOwnLimits,
    };
  }
}

function respond({ done }: MergedCall, outcome: ServiceOutcome): void {
  deliver(done, outcome.kind === "done" ? new ByteReader(outcome.body) : outcome.error);
}
