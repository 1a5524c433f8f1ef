/**
 * Binds a sequence of calls to one history. A restored or recovered cluster, and a space that was created again, have
 * another history, in which a revision or a lease id that the client kept may name something else.
 */
import type { NodeReport } from "../api/node_status.ts";
import { ProaError } from "../lib/errors.ts";
import { NotAppliedError } from "./outcomes.ts";
import { mark } from "../lib/simulation.ts";

const pinOption = Symbol("history pin");

export class HistoryPin {
  /** Without a `history`, the first successful call sets it. */
  constructor(public history: string | null = null) {}

  /** The pin that {@link add} has put into `options`, or null. */
  static of(options: object): HistoryPin | null {
    return pinOption in options && options[pinOption] instanceof HistoryPin ? options[pinOption] : null;
  }

  /** A call with the returned options rejects with COMPACTED instead of reaching another history. */
  add<Options extends object>(options: Options): Options {
    return { ...options, [pinOption]: this };
  }

  allows(history: string): boolean {
    return (this.history ?? history) === history;
  }
}

export function historyOf({ cluster_id: clusterId, group = 0 }: NodeReport): string {
  return `${clusterId}/${group}`;
}

export const otherHistoryText = "the cluster or space was restored or replaced";

export function otherHistoryError(operationName: string): NotAppliedError {
  mark("client: cluster was restored");
  return new NotAppliedError("COMPACTED", `Cannot ${operationName}: ${otherHistoryText}, and has another history`, {
    reason: "other_history",
    hint: "read the keys again, and continue from that revision",
  });
}

export function isOtherHistory(error: unknown): error is ProaError {
  return error instanceof ProaError && error.reason === "other_history";
}
