/** Validates the options of `proa bench` and turns them into a plan, before any I/O. */
import { usageError } from "../../parser/usage_error.ts";
import type { RequestOf } from "../index.ts";

export type Operation = "put" | "get";

export type BenchRequest = RequestOf<"bench">;

export interface BenchPlan extends Pick<BenchRequest, "op" | "consistency" | "connections" | "keyCount" | "check"> {
  /** The maximum number of requests in flight, over all connections. */
  readonly inFlight: number;
  /**
   * - `window`: each completed request is replaced by a new one.
   * - `callers`: each of `inFlight` callers waits for a response before its next request.
   * - `rate`: requests start on a fixed schedule.
   */
  readonly loop: { readonly kind: "window" | "callers" } | { readonly kind: "rate"; readonly perSecond: number };
  readonly valueBytes: number;
}

/** A run overwrites its keys, so they are among the keys of proa itself. */
export const benchPrefix = "/proa/bench/";

const inFlightDefault = 128;
/** Without this bound, a cluster that is too slow for the rate would exhaust the client's memory. */
const inFlightDefaultAtRate = 10_000;
/** Each key in use keeps its recent responses in memory. */
const checkedKeysMax = 10_000;
/** The size in bytes of the number that makes each value of a checked run unique. */
const checkedValueBytesMin = 8;

/** Throws USAGE for options that contradict each other. */
export function planOf(request: BenchRequest): BenchPlan {
  const { op, consistency, connections, callers, rate, valueSize, keyCount, check } = request;
  checkTransportOptions(request);
  if (callers !== undefined && rate !== undefined)
    throw usageError("bench", "--callers and --rate are mutually exclusive");
  if (callers !== undefined && request.inFlight !== undefined) {
    throw usageError(
      "bench",
      "--callers and --in-flight are mutually exclusive: each caller has one request in flight",
    );
  }
  const inFlight = callers ?? request.inFlight ?? (rate === undefined ? inFlightDefault : inFlightDefaultAtRate);
  if (connections > inFlight)
    throw usageError("bench", `${connections} connections need at least as many requests in flight`);
  if (consistency !== "linearizable" && op === "put")
    throw usageError("bench", "--consistency is for gets, and --op put has none");
  if (check && op !== "mixed") throw usageError("bench", "--check needs puts and gets: --op mixed");
  if (check && consistency === "stale")
    throw usageError("bench", "--check cannot verify stale gets, which are not linearizable");
  if (check && keyCount > checkedKeysMax)
    throw usageError("bench", `--check needs a --key-count of at most ${checkedKeysMax}`);
  if (check && valueSize < checkedValueBytesMin) {
    throw usageError("bench", `--check needs a --value-size of at least ${checkedValueBytesMin}`);
  }
  const loop =
    rate === undefined
      ? ({ kind: callers === undefined ? "window" : "callers" } as const)
      : ({ kind: "rate", perSecond: rate } as const);
  return { op, consistency, inFlight, connections, loop, valueBytes: valueSize, keyCount, check };
}

function checkTransportOptions({ local, transport, loss }: BenchRequest): void {
  for (const [name, values] of [
    ["--transport", transport],
    ["--loss", loss],
  ] as const) {
    if (values === undefined) continue;
    if (local === undefined) {
      throw usageError("bench", `${name} needs --local: it cannot be changed on a running cluster`);
    }
    if (new Set<unknown>(values).size !== values.length) throw usageError("bench", `${name} has a duplicate value`);
  }
  if (loss !== undefined && local === 1) throw usageError("bench", "a single node has no peer traffic: use --local 3");
}
