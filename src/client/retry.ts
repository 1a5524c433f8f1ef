/**
 * The retry rules of every request, over HTTP and over RPC. A request that was certainly not applied may be sent again. A
 * write whose response was lost is sent again only under its request id (rule C1); otherwise its outcome is unknown
 * (rule C2).
 */
import { attemptOf, type EndpointFailure, failureOfError } from "../api/endpoints.ts";
import type { Attempt, ProaError } from "../lib/errors.ts";
import type { Platform } from "../runtime/platform.ts";
import { type History, isSameHistory, otherHistoryText } from "./history_pin.ts";

/** `identified`: a write with a request id, which the store applies at most once. */
export type RequestKind = "read" | "write" | "identified";

/** How one attempt failed. */
export type Failure =
  | ({ readonly kind: "notSent" | "lost" } & EndpointFailure)
  /** `isTransient`: the request was not applied, and may succeed later or on another node. */
  | { readonly kind: "refused"; readonly error: ProaError; readonly isTransient: boolean };

/** `fail`: report the node's error. `unknown`: report that the write may have been applied. */
export type RetryDecision = "retry" | "fail" | "unknown";

/** The longest timeout that a node accepts for one request. */
export const nodeTimeoutMsMax = 60_000;
/** How many lost attempts an error lists. */
const lostAttemptsMax = 8;

/** The failed attempts of one request. */
export class Attempts {
  count = 0;
  /** The attempts that may have been applied. */
  readonly lost: Attempt[] = [];
  private history: History | null = null;

  /** Whether an earlier attempt may have been applied. Only a result under the same id settles that. */
  get isUncertain(): boolean {
    return this.lost.length > 0;
  }

  /** Call it before each attempt. A write that one cluster may have applied is not repeated in its successor. */
  mayContinueIn(endpoint: string, history: History): boolean {
    if (!this.isUncertain || this.history === null) this.history = history;
    if (isSameHistory(history, this.history)) return true;
    this.addLoss(endpoint, { cause: "other_cluster", reason: otherHistoryText });
    return false;
  }

  /** Records a failed attempt and decides what happens next. */
  after(kind: RequestKind, endpoint: string, failure: Failure): RetryDecision {
    this.count++;
    if (failure.kind === "refused") {
      const isLost = kind === "identified" && failure.error.code === "OUTCOME_UNKNOWN";
      if (!isLost && failure.isTransient) return "retry";
      if (!isLost && !this.isUncertain) return "fail";
      this.addLoss(endpoint, failureOfError(failure.error));
      return isLost ? "retry" : "unknown"; // rejecting this attempt says nothing about earlier ones
    }
    if (failure.kind === "notSent" || kind === "read") return "retry";
    this.addLoss(endpoint, failure);
    return kind === "identified" ? "retry" : "unknown";
  }

  private addLoss(endpoint: string, failure: EndpointFailure): void {
    this.lost[Math.min(this.lost.length, lostAttemptsMax - 1)] = attemptOf(endpoint, failure);
  }
}

/**
 * How long to wait for the response to one attempt. A repeatable request gets `attemptMs`, which leaves time to try another
 * node, but never less than the measured `travelMs` of the network.
 */
export function attemptTimeoutMs(
  kind: RequestKind,
  {
    remainingMs,
    attemptMs,
    travelMs,
  }: { readonly remainingMs: number; readonly attemptMs: number; readonly travelMs: number },
): number {
  if (kind === "write") return remainingMs;
  const budgetMs = kind === "read" ? attemptMs : Math.min(attemptMs, remainingMs / 2);
  return Math.min(remainingMs, Math.max(budgetMs, travelMs));
}

/** The pause after `failures` consecutive failures, from 1. An election takes a few of the longest pauses. */
export function backoffMs(failures: number): number {
  return Math.min(10 * 2 ** failures, 400);
}

/** The random pause after a lost compare-and-set. */
export function conflictPauseMs(conflicts: number, platform: Platform): number {
  const [byte = 0] = platform.randomBytes(1);
  return (byte / 256) * Math.min(2 ** conflicts, 64);
}
