/** Calls of one kind that are sent together: one frame on the connection, refused, lost or repeated as one. */
import { assert } from "../../lib/assert.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import type { ProaError } from "../../lib/errors.ts";
import { beginOnce, endOnce, writeOnce } from "../../wire/mod.ts";
import type { RequestId } from "../../wire/mod.ts";
import type { Operation } from "../operation.ts";
import type { Route, RouteWaiter } from "./router.ts";
import { Attempts, type RequestKind } from "../retry.ts";

/** An operation, and the call that waits for its result. */
export interface Call {
  readonly operation: Operation<unknown>;
  readonly deadline: number;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
  /** Stops listening to the signal; null without one. */
  readonly release: (() => void) | null;
  /** `waiting` has not left, `sent` may be known to a node, `ended` is settled. */
  phase: "waiting" | "sent" | "ended";
  /** Its part of the bytes in flight; 0 while it is not part of a frame. */
  inFlightBytes: number;
  /** The frame that it is sent in; null while it is queued. */
  frame: Frame | null;
  /** How often its frame had been tried when it left that for another one. */
  tries: number;
  /** Why the latest try failed. */
  refusal: ProaError | null;
}

/** A frame is closed once it holds so much: bigger ones gain nothing. Bytes. */
export const frameBytesMax = 256 * 1024;
/** The node takes no more queries than this in one frame. */
export const frameCallsMax = 1024;

export interface FrameEvents {
  /** Called with each route that is found for it. */
  onRoute(frame: Frame, route: Route): void;
  /** No node lets this client in. */
  onRefused(frame: Frame, error: ProaError): void;
}

export class Frame implements RouteWaiter {
  readonly calls: Call[] = [];
  /** Includes the attempts of its calls in earlier frames. */
  readonly attempts = new Attempts();
  /** The id under which its writes can be sent again when their outcome is unknown; null: they cannot. */
  id: RequestId | null = null;
  /** A copy of its commands, made when a call ends early, because the caller may then reuse its bytes. */
  private kept: Uint8Array | null = null;
  private bytes = 0;
  private readonly events: FrameEvents;

  constructor(events: FrameEvents) {
    this.events = events;
  }

  /** All calls of a frame are of the same kind and consistency as the first. */
  get first(): Operation<unknown> {
    const call = this.calls[0];
    assert(call !== undefined, "frame without calls");
    return call.operation;
  }

  /** The latest deadline of its waiting calls. */
  get deadline(): number {
    return this.calls.reduce((latest, call) => (call.phase === "ended" ? latest : Math.max(latest, call.deadline)), 0);
  }

  /** Whether any of its calls still waits. */
  get isWaiting(): boolean {
    return this.calls.some(({ phase }) => phase !== "ended");
  }

  get kind(): RequestKind {
    return this.id === null ? this.first.kind : "identified";
  }

  hasRoomFor(bytes: number): boolean {
    return this.calls.length < frameCallsMax && this.bytes + bytes <= frameBytesMax;
  }

  add(call: Call): void {
    this.calls.push(call);
    this.bytes += call.inFlightBytes;
    this.attempts.count = Math.max(this.attempts.count, call.tries);
    call.frame = this;
  }

  /** Before it is sent: drops the calls that have ended, unless they may have been sent under this id before. */
  removeEnded(): void {
    if (this.attempts.isUncertain) return;
    this.kept = null;
    let kept = 0;
    for (const call of this.calls) if (call.phase !== "ended") this.calls[kept++] = call;
    if (kept < this.calls.length) this.id = null; // other commands, another id
    this.calls.length = kept;
  }

  /** Appends the body of the request, the same for each try under one id, and returns how many commands or queries it holds. */
  encode(writer: ByteWriter): number {
    const { id, kept, calls } = this;
    if (id !== null && kept !== null) {
      writeOnce(writer, { ...id, commands: kept });
      return 1;
    }
    const start = id === null ? null : beginOnce(writer, id);
    for (const { operation } of calls) operation.encode(writer);
    if (start === null) return calls.length;
    endOnce(writer, start);
    return 1;
  }

  /** Before a call of it ends without an answer: its bytes are copied, because its caller may change them from then on. */
  keepBytes(): void {
    if (this.id === null || this.kept !== null) return;
    const writer = new ByteWriter();
    for (const { operation } of this.calls) operation.encode(writer);
    this.kept = writer.take();
  }

  onRoute(route: Route): void {
    this.events.onRoute(this, route);
  }

  onRefused(error: ProaError): void {
    this.events.onRefused(this, error);
  }
}
