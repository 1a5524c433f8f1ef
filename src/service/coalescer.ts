/**
 * Merges the single-command or single-query calls that one client sends within one event-loop turn into one request.
 * Each call is validated, authorized and audited on its own, and no call fails because of another.
 */
import type { Rules } from "../auth/rules.ts";
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import type { ProaError } from "../lib/errors.ts";
import { payloadHeaderBytesMax } from "../wire/mod.ts";
import type { ServiceContext } from "./context.ts";
import { nodeTimeoutMs } from "./limits.ts";
import { deliver, isCausedByContent, type OnOutcome, type ServiceRequest, skipResponse } from "./request.ts";
import type { RouteOutcome } from "./routing/router.ts";

/** Appends one command or query. It may throw a {@link ProaError}. */
export type Encode = (writer: ByteWriter) => void;

/** What all merged calls have in common. */
export type CallTemplate = Required<
  Pick<ServiceRequest, "kind" | "consistency" | "caller" | "label" | "timeoutMs" | "hasOwnLimits">
>;

interface OpenBatch {
  readonly writer: ByteWriter;
  /** The access policy under which the first call was authorized. */
  readonly rules: Rules;
  readonly calls: { readonly request: ServiceRequest; readonly done: OnOutcome }[];
}

const batchBytesMin = 1024;
/** The usual size of a full log entry. */
const batchBytesMax = 256 * 1024;
/** Fewer reads are merged, because each may return a value of the maximum size. */
const callsMax = { write: 1024, read: 32 } as const;
/** Room before the commands, where the log entry that adopts them writes its header. */
const headroom = new Uint8Array(payloadHeaderBytesMax);

export class Coalescer {
  private open: OpenBatch | null = null;
  /** The size of the last batch, so that the buffer of the next one need not grow. */
  private expectedBytes = batchBytesMin;

  constructor(
    private readonly context: ServiceContext,
    private readonly template: CallTemplate,
  ) {}

  /** Throws what `encode` throws, and then does not call `done`. */
  submit(encode: Encode, done: OnOutcome): void {
    const { pipeline } = this.context;
    const { writer, calls } = this.open ?? this.begin();
    const start = writer.length;
    try {
      encode(writer);
    } catch (error) {
      writer.truncate(start);
      throw error;
    }
    const request = this.requestOf(writer.peek().subarray(start), 1);
    if (!pipeline.accepts(request)) {
      writer.truncate(start);
      return pipeline.submit({ ...request, body: request.body.slice() }, done);
    }
    calls.push({ request, done });
    if (writer.length > batchBytesMax || calls.length === callsMax[request.kind]) this.flush();
  }

  private begin(): OpenBatch {
    const { clock, access } = this.context;
    const writer = new ByteWriter(this.expectedBytes);
    writer.bytes(headroom);
    clock.defer(() => this.flush());
    return (this.open = { writer, rules: access.rules, calls: [] });
  }

  private flush(): void {
    const batch = this.open;
    this.open = null;
    if (batch === null || batch.calls.length === 0) return;
    const { writer, rules, calls } = batch;
    const { router, clock } = this.context;
    this.expectedBytes = Math.max(batchBytesMin, Math.min(batchBytesMax, Math.ceil(writer.length * 1.1)));
    const merged = { ...this.requestOf(writer.peek().subarray(headroom.length), calls.length), inFrame: true };
    const deadline = clock.now() + nodeTimeoutMs(merged.timeoutMs);
    router.route(merged, rules, deadline, (outcome) => this.distribute(batch, outcome, deadline));
  }

  private distribute({ rules, calls }: OpenBatch, outcome: RouteOutcome, deadline: number): void {
    const { pipeline, clock } = this.context;
    if (outcome.kind === "done") {
      const { body, appliedIndex } = outcome;
      const reader = new ByteReader(body);
      for (const { request, done } of calls) {
        const start = body.length - reader.remaining;
        skipResponse(reader, request.kind);
        deliver(
          done,
          pipeline.complete(request, rules, {
            kind: "done",
            body: body.subarray(start, body.length - reader.remaining),
            appliedIndex,
          }),
        );
      }
    } else if (outcome.kind === "policyChanged" || this.shouldSplit(outcome.error)) {
      // Nothing was applied, and the cause may be a single call, such as one that exceeds the quota.
      const timeoutMs = Math.max(1, Math.floor(deadline - clock.now()));
      for (const { request, done } of calls) pipeline.submit({ ...request, timeoutMs }, done);
    } else for (const { request, done } of calls) deliver(done, pipeline.complete(request, rules, outcome));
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
