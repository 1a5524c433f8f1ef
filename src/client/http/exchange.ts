/** Sends one HTTP request to one endpoint and returns the outcome as a value. Never retries. */
import { ProaError } from "../../lib/errors.ts";
import { fetchOnce } from "../../runtime/fetch_once.ts";
import { authorizationHeaders, processAuthorization } from "../credentials.ts";
import { processSecurity } from "../security.ts";
import type { Security } from "../security.ts";
import { classifyFetchFailure, mayBeCertificate } from "./fetch_failure.ts";
import type { Setback } from "../discovery.ts";

export interface HttpRequest {
  readonly method: "GET" | "PUT" | "POST" | "PATCH" | "DELETE";
  /** Path and query, percent-encoded. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer> | string;
  /**
   * Streams the body of a successful response, which is then neither buffered nor subject to the timeout. Rejecting
   * with a `ProaError` ends the exchange.
   */
  readonly take?: (body: ReadableStream<Uint8Array>, endpoint: string) => Promise<void>;
}

export interface HttpAnswer {
  readonly endpoint: string;
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array;
}

export type Exchange =
  /** A node responded, with any status. */
  | { readonly kind: "answered"; readonly answer: HttpAnswer }
  /** `sent`: whether a node may have received the request. `refusal`: the certificate error, if any. */
  | { readonly kind: "failed"; readonly sent: "no" | "maybe"; readonly reason: string; readonly refusal?: ProaError };

export interface ExchangeLimits {
  /** The timeout for the response headers, in milliseconds. */
  readonly beginWithinMs: number;
  /** The timeout for the complete response, in milliseconds. */
  readonly endWithinMs: number;
}

/** The time allowed for diagnosing a TLS failure on a fast network. */
const diagnosisMsMin = 1500;

/** Sends `request` to `endpoint` once. Only the caller may decide to repeat a write. */
export async function exchange(
  endpoint: string,
  request: HttpRequest,
  limits: ExchangeLimits,
  security: Security = processSecurity(),
): Promise<Exchange> {
  const startedAt = performance.now();
  const controller = new AbortController();
  const abort = (): void => {
    controller.abort();
  };
  const endTimer = setTimeout(abort, limits.endWithinMs);
  const beginTimer = setTimeout(abort, limits.beginWithinMs);
  try {
    const known = security.materialFor(endpoint);
    const response = await fetchOnce(`http://${endpoint}${request.path}`, {
      tls: known instanceof Promise ? await known : known,
      method: request.method,
      headers: { ...authorizationHeaders(processAuthorization()), ...request.headers },
      ...(request.body === undefined ? {} : { body: request.body }),
      signal: controller.signal,
    });
    clearTimeout(beginTimer);
    const taken = response.ok && response.headers.has("X-Proa-Node") ? request.take : undefined;
    if (taken !== undefined && response.body !== null) {
      clearTimeout(endTimer);
      await taken(response.body, endpoint);
    }
    const body = new Uint8Array(taken === undefined ? await response.arrayBuffer() : []);
    if (!response.headers.get("X-Proa-Node")) {
      return {
        kind: "failed",
        sent: "maybe",
        reason: `not a proa node${response.ok ? "" : `: HTTP ${response.status}`}`,
      };
    }
    return { kind: "answered", answer: { endpoint, status: response.status, headers: response.headers, body } };
  } catch (error) {
    if (error instanceof ProaError) throw error;
    const failure = classifyFetchFailure(error);
    // The diagnosis repeats the handshake, so it may take as long as the failed attempt.
    const diagnosisMs = diagnosisMsMin + 2 * (performance.now() - startedAt);
    const refusal = mayBeCertificate(error) ? await security.explain(endpoint, diagnosisMs) : null;
    return { kind: "failed", ...failure, ...(refusal === null ? {} : { refusal }) };
  } finally {
    clearTimeout(beginTimer);
    clearTimeout(endTimer);
  }
}

/** Converts a failed exchange to a {@link Setback}. */
export function setbackOf({ sent, reason, refusal }: Extract<Exchange, { kind: "failed" }>): Setback {
  return refusal === undefined ? { reason, isAbsent: sent === "no" } : { reason, refusal, isPermanent: true };
}
