/**
 * One HTTP request, sent once on a connection of its own. Bun's `fetch` does that where it is asked to close the
 * connection. Deno's sends a request of any method again when its connection is cut before the answer begins, and
 * refuses the ports that browsers refuse, as that of Node.js does; there `node:http` takes its place.
 */
import type { IncomingMessage } from "node:http";
import { onNode } from "./on_node.ts";
import type { ClientMaterial } from "../net/tls/credentials.ts";

export interface SingleRequest {
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer> | string;
  /** Ends the request, and the body of the answer. */
  readonly signal: AbortSignal;
  /** What a connection with TLS shows and trusts; null, and left out, for one without. */
  readonly tls?: ClientMaterial | null;
}

/**
 * The answer, as soon as it begins; no redirect is followed. `url` begins with `http://`, also where TLS carries the request.
 * Rejects with what `classifyFetchFailure` understands.
 */
export function fetchOnce(url: string, { tls = null, ...request }: SingleRequest): Promise<Response> {
  const headers = { ...request.headers, Connection: "close" }; // one that was kept alive and is dead makes Bun repeat
  if (onNode || "Deno" in globalThis) return fetchByNode(url, { ...request, headers }, tls);
  if (tls === null) return fetch(url, { ...request, headers, redirect: "manual" });
  const options: RequestInit & { readonly tls: object } = { ...request, headers, redirect: "manual", tls: { ...tls } };
  return fetch(withTls(url), options);
}

async function fetchByNode(
  url: string,
  { method, headers, body, signal }: SingleRequest,
  tls: ClientMaterial | null,
): Promise<Response> {
  const { request } = tls === null ? await import("node:http") : await import("node:https");
  const target = tls === null ? url : withTls(url);
  const { Readable } = await import("node:stream");
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    const sending = request(target, { method, headers, signal, agent: false, ...tls }, resolve);
    sending.on("error", reject);
    sending.end(body);
  });
  const status = answer.statusCode ?? 0;
  const answered = new Headers();
  for (const [name, values] of Object.entries(answer.headersDistinct))
    for (const value of values ?? []) answered.append(name, value);
  const stream: unknown = Readable.toWeb(answer);
  return new Response(bodiless.has(status) ? null : (stream as ReadableStream), { status, headers: answered });
}

function withTls(url: string): string {
  return url.replace(/^http:/, "https:");
}

/** Statuses whose answers have no body. */
const bodiless: ReadonlySet<number> = new Set([204, 205, 304]);
