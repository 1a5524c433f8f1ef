/**
 * The HTTP client of one-shot commands, built on discovery.ts and retry.ts. Each round tries the configured endpoints in
 * order. A write goes only to a node that reports that it is ready.
 */
import { ProaError } from "../../lib/errors.ts";
import { isRecord, parseJson } from "../../lib/json.ts";
import { systemClock } from "../../runtime/system_clock.ts";
import { Discovery, type Setback } from "../discovery.ts";
import { Attempts, attemptTimeoutMs, type Failure, nodeTimeoutMsMax, type RequestKind } from "../retry.ts";
import { exchange, setbackOf } from "./exchange.ts";
import type { Exchange, HttpAnswer, HttpRequest } from "./exchange.ts";
import { explainedBySpaces, pathInSpace } from "../space_path.ts";
import { parseServerError } from "./server_error.ts";

const tooLate: Setback = { reason: "no time left to send the request" };

export interface HttpClientOptions {
  /** At least one `host:port`. Endpoints are tried in this order. */
  readonly endpoints: readonly string[];
  /** When to give up, on the clock of `performance.now()`. */
  readonly deadline: number;
  /** The space that space-scoped requests address. Null or omitted: `default`. */
  readonly space?: string | null;
  /** Called with one line for each exchange. */
  readonly trace: (line: string) => void;
}

export interface ClientRequest extends HttpRequest {
  /** The operation's name in error messages, after "Cannot ": "put greeting". */
  readonly doing: string;
  /** Marks a write that may be retried after an unknown outcome, under this request id or a generated one. */
  readonly once?: { readonly id: string | undefined };
}

/** The request id for retries of a write. Undefined: generate one. Null: never retry after an unknown outcome. */
export type RequestIdChoice = string | null | undefined;

/** A request and what its attempts have shown so far. */
interface Sending {
  readonly request: ClientRequest;
  readonly kind: RequestKind;
  readonly attempts: Attempts;
  /** The request id. A generated id is null until a response gives the applied index that the id begins with. */
  id: string | null;
  /** The longest time that a node took to reject the request; null before the first rejection. */
  refusalMs: number | null;
}

/** How long a read waits for one endpoint before it tries the next, in milliseconds; doubles with each round. */
const readShareMs = 1000;
/** The timeout of one readiness probe, in milliseconds; doubles with each round. */
const probeShareMs = 500;
/** The maximum part of the timeout that is reserved for the response to travel back, in milliseconds. */
const marginMsMax = 50;

/** A write is not sent with fewer milliseconds left than this, because its outcome would be unknown. */
const sendMsMin = 2;

/**
 * The minimum time left to retry a rejected write, in milliseconds. A late response would turn "not applied" into
 * "unknown".
 */
const againMsMin = 50;

/** The errors of a write that a node held, waiting for a leader, until its timeout. */
const waitsForLeader: ReadonlySet<string> = new Set(["NO_LEADER", "TRANSFERRING"]);

/** Errors that are the store's result for a request id. They also settle earlier attempts whose responses were lost. */
const storeResults: ReadonlySet<string> = new Set([
  "PRECONDITION_FAILED",
  "NOT_FOUND",
  "LEASE_NOT_FOUND",
  "LEASE_EXISTS",
  "TOO_MANY_LEASES",
  "REQUEST_EXPIRED",
  "REQUEST_REUSED",
]);

export class HttpClient {
  private readonly options: HttpClientOptions;
  /** Holds the latency across requests. Each request records its setbacks separately. */
  private readonly network: Discovery;

  constructor(options: HttpClientOptions) {
    this.options = options;
    this.network = new Discovery(options.endpoints, systemClock);
  }

  /** The successful response to a request that changes nothing. Throws the server's error, or exit 3 at the deadline. */
  read(request: ClientRequest): Promise<HttpAnswer> {
    return this.send(request, "read");
  }

  /** The successful response to a request that changes something. Throws as {@link read}, and OUTCOME_UNKNOWN. */
  write(request: ClientRequest): Promise<HttpAnswer> {
    return this.send(request, request.once === undefined ? "write" : "identified");
  }

  /** Queries all endpoints in parallel. If none responds within `shareMs`, retries with a longer timeout. */
  async askEach(
    endpoints: readonly string[],
    request: HttpRequest,
    shareMs: number,
  ): Promise<readonly (Exchange & { readonly endpoint: string })[]> {
    let results: readonly (Exchange & { readonly endpoint: string })[] = [];
    await this.network.search({
      shareMs,
      round: async (limitMs) => {
        results = await Promise.all(
          endpoints.map(async (endpoint) => ({ ...(await this.ask(endpoint, request, limitMs)), endpoint })),
        );
        const isSlow = results.some((result) => result.kind === "failed" && result.reason === "no response");
        const hasAnswer = this.network.travelMs > 0 || results.some(({ kind }) => kind === "answered");
        return isSlow && !hasAnswer ? null : results;
      },
      remainingMs: () => (this.remainingMs() < shareMs ? 0 : this.remainingMs()),
    });
    return results;
  }

  /** Sends one request to one endpoint. Waits longer than `beginWithinMs` if the network has been slow. */
  async ask(endpoint: string, asked: HttpRequest, beginWithinMs: number): Promise<Exchange> {
    const request = { ...asked, path: pathInSpace(asked.path, this.options.space ?? null) };
    const startedAt = performance.now();
    const endWithinMs = this.remainingMs();
    const result = await exchange(endpoint, request, {
      beginWithinMs: Math.min(Math.max(beginWithinMs, this.network.travelMs), endWithinMs),
      endWithinMs,
    });
    if (result.kind === "answered" && result.answer.status < 500) this.network.measure(performance.now() - startedAt);
    const said = result.kind === "answered" ? String(result.answer.status) : result.reason;
    const elapsedMs = (performance.now() - startedAt).toFixed(1);
    this.options.trace(`${endpoint} ${request.method} ${request.path}: ${said}, ${elapsedMs} ms`);
    return result;
  }

  /** The error if no endpoint accepted the request in time: the last rejection, a timeout, or UNREACHABLE. */
  private giveUp({ doing }: ClientRequest, { setbacks, tried, refusal }: Discovery): ProaError {
    if (refusal) {
      const hint = refusal.hint === undefined ? {} : { hint: refusal.hint };
      const final = [...setbacks.values()].every((setback) => setback.refusal?.code === "REMOVED"); // permanent
      return new ProaError(refusal.code, refusal.message, { ...hint, applied: "no", tried, final });
    }
    const isDeserted = setbacks.size > 0 && [...setbacks.values()].every(({ isAbsent }) => isAbsent);
    if (this.remainingMs() === 0 && !isDeserted) {
      return new ProaError("READ_TIMEOUT", `Cannot ${doing}: timed out`, {
        hint: "allow more time, such as --timeout 1m, or look for a slow node: proa cluster status",
        tried,
      });
    }
    return new ProaError("UNREACHABLE", `Cannot ${doing}: no endpoint responds`, {
      hint: "start a cluster with proa demo, or specify its service ports with --endpoints host:port,…",
      tried,
    });
  }

  private remainingMs(): number {
    return Math.max(0, this.options.deadline - performance.now());
  }

  private async send(request: ClientRequest, kind: RequestKind): Promise<HttpAnswer> {
    const sending: Sending = { request, kind, attempts: new Attempts(), id: request.once?.id ?? null, refusalMs: null };
    const discovery = new Discovery(this.options.endpoints, systemClock);
    const answer = await discovery.search({
      shareMs: kind === "read" ? readShareMs : probeShareMs,
      round: (shareMs) => this.tryEndpoints(sending, discovery, shareMs),
      remainingMs: (rounds) => (rounds > 1 && discovery.isHopeless ? 0 : this.remainingMs()),
    });
    if (answer !== null) return answer;
    throw sending.attempts.isUncertain ? unknownOutcome(sending) : this.giveUp(request, discovery);
  }

  private async tryEndpoints(sending: Sending, { setbacks }: Discovery, shareMs: number): Promise<HttpAnswer | null> {
    const { endpoints } = this.options;
    const isRead = sending.kind === "read";
    // If no endpoint responded in the last round, the network is slow: dividing the time again would fail them all.
    const isSlow = endpoints.every((endpoint) => setbacks.get(endpoint)?.reason === "no response");
    for (const [at, endpoint] of endpoints.entries()) {
      const remainingMs = this.remainingMs();
      if (remainingMs === 0) break;
      const fairMs = remainingMs / (endpoints.length - at);
      const limitMs =
        endpoints.length === 1 ? remainingMs : isSlow ? Math.min(remainingMs, 2 * shareMs) : Math.min(fairMs, shareMs);
      const unready = isRead ? null : await this.checkReady(endpoint, sending, limitMs);
      const result = unready ?? (await this.attempt(endpoint, sending, isRead ? limitMs : Infinity));
      if ("status" in result) return result;
      // An attempt that the deadline cut short must not hide the reason of an earlier one.
      const isCutShort = fairMs < (isRead ? readShareMs : probeShareMs) && !result.refusal && result.isAbsent !== true;
      if (!(isCutShort || result === tooLate) || !setbacks.has(endpoint)) setbacks.set(endpoint, result);
    }
    return null;
  }

  /** Null if the write can be sent to `endpoint` now. */
  private async checkReady(endpoint: string, sending: Sending, limitMs: number): Promise<Setback | null> {
    const probe = await this.ask(endpoint, { method: "GET", path: "/readyz" }, limitMs);
    if (probe.kind === "failed") return setbackOf(probe);
    const { answer } = probe;
    const error = answer.status < 500 ? errorOf(answer) : null; // such as a space that does not exist
    if (error !== null) requireRetry(sending, endpoint, { kind: "refused", error, isTransient: false });
    if (answer.status !== 200)
      return refusedBy(parseServerError(answer.body, answer.status) ?? notReady(sending.request, answer));
    const { refusalMs } = sending;
    if (this.remainingMs() < (refusalMs === null ? sendMsMin : againMsMin + 2 * refusalMs)) return tooLate;
    if (sending.kind === "identified") sending.id ??= newRequestId(answer);
    return null;
  }

  private async attempt(endpoint: string, sending: Sending, shareMs: number): Promise<HttpAnswer | Setback> {
    const { kind } = sending;
    const timeoutMs = attemptTimeoutMs(kind, {
      remainingMs: this.remainingMs(),
      shareMs,
      travelMs: this.network.travelMs,
    });
    const sentAt = performance.now();
    // Attempts get shorter near the deadline. Missing a slightly late rejection would turn "not applied" into "unknown".
    const graceMs = kind === "identified" && sending.refusalMs !== null ? probeShareMs : 0;
    const result = await this.ask(endpoint, withTimeout(withId(sending), timeoutMs), timeoutMs + graceMs);
    if (result.kind === "failed") {
      requireRetry(sending, endpoint, { kind: result.sent === "no" ? "notSent" : "lost", reason: result.reason });
      return setbackOf(result);
    }
    const { status, headers } = result.answer;
    const error = errorOf(result.answer);
    if (error === null) return result.answer;
    const isTransient =
      kind === "read"
        ? status === 503 || status === 504
        : error.applied === "no" && (status === 503 || headers.has("Retry-After"));
    if (!isTransient && storeResults.has(error.code)) throw error;
    requireRetry(sending, endpoint, { kind: "refused", error, isTransient });
    // A node that waited for a leader used up the time that it was given, which says nothing about its speed.
    const tookMs = waitsForLeader.has(error.code) ? 0 : performance.now() - sentAt;
    if (isTransient) sending.refusalMs = Math.max(sending.refusalMs ?? 0, tookMs);
    return refusedBy(error);
  }
}

/** Throws the final error of the request unless the retry rules allow another attempt. */
function requireRetry(sending: Sending, endpoint: string, failure: Failure): void {
  const verdict = sending.attempts.after(sending.kind, endpoint, failure);
  if (verdict === "retry") return;
  throw verdict === "fail" && failure.kind === "refused" ? failure.error : unknownOutcome(sending);
}

/** The `once` option of a write with this request id. */
export function onceOf(requestId: RequestIdChoice): Pick<ClientRequest, "once"> {
  return requestId === null ? {} : { once: { id: requestId } };
}

/** Generates a request id that begins with the applied index reported by `answer`. */
function newRequestId(answer: HttpAnswer): string {
  const name = Array.from(crypto.getRandomValues(new Uint8Array(10)), (byte) => byte.toString(16).padStart(2, "0"));
  return `${answer.headers.get("X-Proa-Applied") ?? "0"}-${name.join("")}`;
}

function withId({ request, id }: Sending): ClientRequest {
  return id === null ? request : { ...request, headers: { ...request.headers, "Idempotency-Key": id } };
}

function withTimeout(request: ClientRequest, timeoutMs: number): HttpRequest {
  const nodeTimeoutMs = Math.floor(timeoutMs - Math.min(marginMsMax, timeoutMs / 10));
  const header = String(Math.min(nodeTimeoutMsMax, Math.max(1, nodeTimeoutMs)));
  return { ...request, headers: { ...request.headers, "X-Proa-Timeout-Ms": header } };
}

/** The error in a response; null for a success. */
function errorOf(answer: HttpAnswer): ProaError | null {
  if (answer.status >= 200 && answer.status < 300) return null;
  const error = parseServerError(answer.body, answer.status);
  if (error !== null) return explainedBySpaces(error, answer.endpoint);
  return new ProaError(
    "INTERNAL",
    `Cannot read the response of ${answer.endpoint}: HTTP ${answer.status} without an error`,
    {
      hint: "compare proa version with the version that proa cluster status --json shows",
      applied: "unknown",
    },
  );
}

function refusedBy(refusal: ProaError): Setback {
  return { reason: refusal.message, refusal, isPermanent: refusal.code === "REMOVED" };
}

function notReady({ doing }: ClientRequest, answer: HttpAnswer): ProaError {
  const body = parseJson(answer.body);
  const { reasons, elsewhere } = isRecord(body) ? body : {};
  const why = (Array.isArray(reasons) ? reasons.map(String).join(", ") : "") || "the node is not ready";
  const message = `Cannot ${doing}: ${why}`;
  if (Array.isArray(elsewhere)) return new ProaError("REMOVED", message, { hint: `ask ${elsewhere.join(",")}` });
  return new ProaError("NO_LEADER", message, { hint: "see which nodes are missing: proa cluster status" });
}

function unknownOutcome({ request: { doing }, attempts: { lost: tried }, id }: Sending): ProaError {
  const message = `The outcome is unknown: ${doing} was sent, and no response arrived`;
  if (id === null)
    return new ProaError("OUTCOME_UNKNOWN", message, {
      hint: "check the outcome before you retry: proa kv get, proa cluster status",
      tried,
    });
  return new ProaError("OUTCOME_UNKNOWN", message, {
    hint: `repeat it with --request-id ${id}: then it takes effect at most once`,
    tried,
    requestId: id,
  });
}
