/** What each request in the router takes from the memory budget, and how it waits for that. */
import { costOf, type MemoryBudget, type Reservation } from "../../lib/memory/mod.ts";
import type { NodeService, ReadRoom } from "../../store/groups/mod.ts";
import { anonymousCaller } from "../access/caller.ts";
import type { ServiceRequest } from "../request.ts";
import { ClientWork } from "../work.ts";

export interface ClaimSource extends Pick<ServiceRequest, "caller" | "client" | "memory" | "pageBytesMax" | "hops"> {
  /** Set for the poll of a watch. */
  readonly isStream?: boolean;
}

/** The memory of one request. It is part of the caller's reservation if there is one. */
export class Claim implements ReadRoom {
  /** The size of the responses for which {@link fits} had no room; 0 if it had. */
  lackedBytes = 0;
  /** Whether a wait has ended because the client has gone. */
  isAbandoned = false;
  /** How long the waits that have ended took. */
  waitedMs = 0;
  private bytes = 0;
  private reservation: Reservation | null = null;
  private cancelWait: (() => void) | null = null;
  private isEnded = false;

  /** Responses above `responseBytesMax` never fit. */
  constructor(
    private readonly budget: MemoryBudget,
    private readonly source: ClaimSource,
    private readonly responseBytesMax = Infinity,
  ) {}

  get pageBytesMax(): number | undefined {
    return this.source.pageBytesMax;
  }

  get isWaiting(): boolean {
    return this.cancelWait !== null;
  }

  fits(responseBytes: number): boolean {
    const isPossible = responseBytes <= this.responseBytesMax && !this.isEnded;
    const fits = isPossible && this.tryGrowTo(costOf("local", { bytes: responseBytes }));
    this.lackedBytes = fits || !isPossible ? 0 : responseBytes;
    return fits;
  }

  /** After {@link fits} has failed: waits for twice the lacking size, or for `expectedBytes` if that is more. */
  waitForResponses(expectedBytes: number, resume: () => void): void {
    const bytes = Math.min(
      this.responseBytesMax,
      Math.max(expectedBytes, Math.min(2 * this.lackedBytes, this.lackedBytes + 2 ** 21)),
    );
    this.waitFor(costOf("local", { bytes }), resume);
  }

  tryGrowTo(bytes: number): boolean {
    if (bytes <= this.bytes || (bytes <= this.budget.exemptBytesMax && this.source.memory === undefined)) return true;
    if (!this.open().tryTake(bytes - this.bytes)) return false;
    this.bytes = bytes;
    return true;
  }

  /** Gives back what the claim holds, and calls `resume` once it holds `bytes`. */
  waitFor(bytes: number, resume: () => void): void {
    this.release();
    const { clock } = this.budget.ports;
    const since = clock.now();
    this.cancelWait = this.open().wait(bytes, (isGranted) => {
      this.waitedMs += clock.now() - since;
      this.cancelWait = null;
      this.isAbandoned = !isGranted && this.reservation?.isAbandoned === true;
      this.bytes = isGranted ? bytes : 0;
      resume();
    });
  }

  /** Gives back the memory, or stops waiting for it. */
  release(): void {
    this.cancelWait?.();
    this.cancelWait = null;
    this.reservation?.add(-this.bytes);
    this.bytes = this.lackedBytes = 0;
  }

  /** The request has a result of this size. Memory for it stays with the caller, or else until the end of the turn. */
  end(resultBytes: number): void {
    if (this.isEnded) return;
    this.isEnded = true;
    const isShared = this.source.memory?.isClosed === false;
    const bytes = costOf(isShared ? "result" : "local", { bytes: resultBytes });
    if (this.reservation === null && !isShared && bytes <= this.budget.exemptBytesMax) return;
    const heldBytes = this.bytes;
    const reservation = this.open();
    this.bytes = 0;
    this.release();
    reservation.add(bytes - heldBytes);
    if (!isShared) reservation.close();
  }

  private open(): Reservation {
    if (this.reservation?.isClosed === false) return this.reservation;
    const { memory, caller = anonymousCaller, client, hops, isStream } = this.source;
    const kind = hops > 0 ? "forwarded" : isStream === true ? "stream" : "call";
    this.bytes = 0;
    return (this.reservation =
      memory?.isClosed === false ? memory : this.budget.open(new ClientWork(caller, client, kind)));
  }
}

/** The bytes that a read claims before it is forwarded, because its response then arrives without a further check. */
export function forwardedReadBytes(node: NodeService, { kind, isMerged, group, body }: ServiceRequest): number {
  return kind === "read" && isMerged !== true ? costOf("forwarded", { bytes: node.responseBytesOf(group, body) }) : 0;
}

/** Holds back a write until there is memory for it and for its results. The later writes of its connection wait too. */
export class WriteClaims {
  /** The claim that each connection waits for. A write without a connection stands for itself. */
  private readonly waiting = new Map<object, Claim>();

  /** `retry` attempts the held writes again, in the order of their arrival. */
  constructor(
    private readonly options: { readonly node: NodeService; readonly clock: { defer(callback: () => void): void } },
    private readonly retry: () => void,
  ) {}

  isHolding({ body, connection = body }: ServiceRequest): boolean {
    return this.waiting.size > 0 && this.waiting.has(connection);
  }

  /** Call it until it returns true, and not afterwards. */
  admits(request: ServiceRequest, claim: Claim): boolean {
    const { group, body, connection = body, memory, hops, isPaid, isMerged } = request;
    if (this.isHolding(request)) return false;
    if (isMerged === true) return true; // it has only small calls
    // A caller with a reservation has paid for its commands, and so has the node that forwarded them.
    const commandBytes = memory === undefined && isPaid !== true && hops === 0 ? body.length : 0;
    const bytes = costOf("local", { bytes: commandBytes + this.options.node.bytesReadBy(group, body) });
    if (claim.tryGrowTo(bytes)) return true;
    this.waiting.set(connection, claim);
    claim.waitFor(bytes, () => this.resume(connection));
    return false;
  }

  /** Call it when a write has ended in any way. */
  onEnd({ body, connection = body }: ServiceRequest, claim: Claim): void {
    if (this.waiting.size > 0 && this.waiting.get(connection) === claim)
      this.options.clock.defer(() => this.resume(connection));
  }

  private resume(connection: object): void {
    this.waiting.delete(connection);
    this.retry();
  }
}
