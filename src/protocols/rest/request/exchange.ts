/** One HTTP request on its way through a handler, and what handlers share. */
import type { Security } from "../../../client/security.ts";
import { ServerResponse } from "../../../net/http/response.ts";
import type { ServerRequest, Upgrade } from "../../../net/http/types.ts";
import { ByteReader } from "../../../lib/byte_reader.ts";
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { invalidRequest, ProaError } from "../../../lib/errors.ts";
import type { Clock, NodeService } from "../../../node/mod.ts";
import type { GroupId, Index } from "../../../raft/mod.ts";
import type { Machine } from "../../../runtime/machine.ts";
import type { NodeSurveys } from "../../../service/cluster/node_survey.ts";
import { decodeError, defaultSpace, readRangeAnswer, writeRange } from "../../../wire/mod.ts";
import type { Access } from "../../../service/access/access.ts";
import { auditChange } from "../../../service/access/audit.ts";
import type { Caller } from "../../../service/access/caller.ts";
import type { SnapshotStreams } from "../../../service/cluster/snapshot_streams.ts";
import type { EventStreams } from "../events/event_streams.ts";
import type { Gateway, ServiceRequest } from "../../../service/routing/gateway.ts";
import type { PeerLinks } from "../../../service/routing/peer_links.ts";
import type { ServiceLimits } from "../../../service/limits.ts";
import type { RequestCounts } from "../../../service/metrics/request_counts.ts";
import type { ServedSpaces } from "../../../service/spaces/served_spaces.ts";
import type { Watches } from "../../../service/watch/watches.ts";
import type { Need } from "../../../service/access/need.ts";
import type { ShownCertificate } from "../../../service/access/tls.ts";
import type { BodyReceiver } from "./body.ts";
import type { StartFacts } from "./start_facts.ts";
import type { Target } from "./target.ts";

export type RequestHeaders = ServerRequest["headers"];

/** What every handler may use. There is one for each space that is asked for. */
export interface ServiceContext {
  readonly node: NodeService;
  /** The space that a request is about, and its group. */
  readonly space: string;
  readonly group: GroupId;
  readonly spaces: ServedSpaces<ServiceContext>;
  readonly gateway: Gateway;
  readonly access: Access;
  readonly watches: Watches;
  readonly events: EventStreams;
  readonly snapshots: SnapshotStreams;
  readonly surveys: NodeSurveys;
  readonly bodies: BodyReceiver;
  readonly requests: RequestCounts;
  /** Null where nothing measures this process. */
  readonly machine: Machine | null;
  /** Null where the service does not know. */
  readonly start: StartFacts | null;
  /** Those that this node uses now; empty without TLS. */
  readonly certificates: () => readonly ShownCertificate[];
  readonly clock: Clock;
  readonly limits: ServiceLimits;
  /** What carries requests to other nodes; null where that is just the network. */
  readonly links: PeerLinks | null;
  /** How the service ports of other nodes are spoken to. */
  readonly security: Security;
  /** What this node serves. */
  readonly routes: readonly Route[];
}

export interface Route {
  /** As in the documentation. */
  readonly path: string;
  readonly matches: (path: string) => boolean;
  readonly methods: Readonly<Record<string, Served>>;
  /** Whether it stands behind `/v1/spaces/{space}`, too, about that space. */
  readonly inSpaces?: true;
  /** Whether its writes take an `Idempotency-Key`. */
  readonly takesId?: true;
}

export interface Exchange {
  readonly context: ServiceContext;
  readonly request: ServerRequest;
  readonly target: Target;
  readonly upgrade: Upgrade;
  readonly caller: Caller;
  /** When the client wants its answer, on the clock of the context, in milliseconds. */
  readonly deadline: number;
}

/** Throws a {@link ProaError} for anything but an answer to what was asked. */
export type Handler = (exchange: Exchange) => ServerResponse | Promise<ServerResponse>;

/** A method of a route: made by one of the functions below, so that none is served without a word about who may use it. */
export interface Served {
  readonly needs: Need;
  readonly handler: Handler;
}

export const forAnybody = (handler: Handler): Served => ({ needs: "nothing", handler });
export const forUsers = (handler: Handler): Served => ({ needs: "user", handler });
export const forKeys = (handler: Handler): Served => ({ needs: "keys", handler });
export const forRoot = (handler: Handler): Served => ({ needs: "root", handler });

/** What a handler asks of the group. */
export type Batch = Pick<ServiceRequest, "kind" | "consistency" | "count" | "body">;

/** Milliseconds until the deadline, at least 1. */
export function remainingMs({ context, deadline }: Exchange): number {
  return Math.max(1, Math.ceil(deadline - context.clock.now()));
}

/**
 * Sends commands or queries through the gateway. `read` copies out of the answer what outlives the call; rejects with the
 * {@link ProaError} that the gateway gives instead of an answer.
 */
export function submit<T>(
  exchange: Exchange,
  batch: Batch,
  read: (answer: ByteReader, appliedIndex: Index) => T,
): Promise<T> {
  return submitFrom(exchange, batch, 0, read);
}

/** Sends one command that leaders alone may write: refused where this node does not lead any more. */
export function submitHere<T>(exchange: Exchange, command: Uint8Array, read: (answer: ByteReader) => T): Promise<T> {
  const batch = { kind: "write", consistency: "linearizable", count: 1, body: command } as const;
  return submitFrom(exchange, batch, exchange.context.limits.hopsMax, read);
}

function submitFrom<T>(
  exchange: Exchange,
  batch: Batch,
  hops: number,
  read: (answer: ByteReader, appliedIndex: Index) => T,
): Promise<T> {
  const request: ServiceRequest = {
    ...batch,
    group: exchange.context.group,
    hops,
    timeoutMs: remainingMs(exchange),
    caller: exchange.caller,
  };
  return new Promise((resolve, reject) => {
    exchange.context.gateway.submit(request, (outcome) => {
      if (outcome.kind === "failed") reject(outcome.error);
      else settle(() => read(new ByteReader(outcome.body), outcome.appliedIndex), resolve, reject);
    });
  });
}

/** Throws what `problemWith` finds with the client, unless it finds nothing by the newest rules. */
export async function ensureAllowed(
  { context, caller }: Pick<Exchange, "context" | "caller">,
  problemWith: (caller: Caller) => ProaError | null,
): Promise<void> {
  const problem = await new Promise<ProaError | null>((resolve) => {
    context.access.decide(caller, problemWith, resolve);
  });
  if (problem !== null) throw problem;
}

/** Does `make`, and says in the audit log what that changed and how it ended. */
export async function told<T>(
  { context: { access, space }, caller }: Pick<Exchange, "context" | "caller">,
  change: Parameters<typeof auditChange>[2],
  make: () => Promise<T>,
): Promise<T> {
  const what = space === defaultSpace ? change : { ...change, space };
  try {
    const result = await make();
    auditChange(access.audit, caller, what, errorIn(result));
    return result;
  } catch (error) {
    if (error instanceof ProaError) auditChange(access.audit, caller, what, error);
    throw error;
  }
}

/** The error that another node answered, where `result` is its answer; else null. */
function errorIn(result: unknown): ProaError | null {
  if (!(result instanceof ServerResponse) || result.status < 400) return null;
  return decodeError(result.body instanceof Uint8Array ? result.body : new Uint8Array(0));
}

/** The revision of the store, with every write that was acknowledged before. By then this node has reached it, too. */
export function newestRevision(exchange: Exchange): Promise<number> {
  const writer = new ByteWriter();
  writeRange(writer, { start: Uint8Array.of(0), end: Uint8Array.of(0), limit: 1, keysOnly: true }); // no key: it needs no right
  const batch = { kind: "read", consistency: "linearizable", count: 1, body: writer.peek() } as const;
  return submit(exchange, batch, (answer) => readRangeAnswer(answer).revision);
}

/** Settles a promise with what `make` returns or throws. */
function settle<T>(make: () => T, resolve: (value: T) => void, reject: (error: unknown) => void): void {
  try {
    resolve(make());
  } catch (error) {
    reject(error);
  }
}

/** The time that the request grants, from `X-Proa-Timeout-Ms`. */
export function timeoutOf(headers: RequestHeaders, limits: ServiceLimits): number {
  const text = headers.get("x-proa-timeout-ms");
  if (text === null) return limits.timeoutMsDefault;
  const value = /^\d{1,9}$/.test(text) ? Number(text) : 0;
  if (value >= 1 && value <= limits.timeoutMsMax) return value;
  throw invalidRequest(
    "read the request",
    `X-Proa-Timeout-Ms is ${JSON.stringify(text)}, not an integer from 1 to ${limits.timeoutMsMax}`,
  );
}
