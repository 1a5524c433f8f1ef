/** Reads the headers `Idempotency-Key` and `Idempotency-Fingerprint` (docs/reference/http.md). */
import { invalidRequest } from "../../../lib/errors.ts";
import type { Call } from "../../../service/call.ts";
import { parseRequestId, type RequestId } from "../../../wire/mod.ts";
import type { Exchange, RequestHeaders } from "../request/exchange.ts";

/** The call with the request id from its headers, if it has one. Throws INVALID_REQUEST. */
export function idempotent(exchange: Exchange): Call {
  const id = requestIdOf(exchange.request.headers);
  if (id === null) return exchange;
  const text = exchange.request.headers.get("idempotency-fingerprint");
  return { ...exchange, idempotency: { id, fingerprint: text === null ? null : Buffer.from(text, "latin1") } };
}

function requestIdOf(headers: RequestHeaders): RequestId | null {
  const text = headers.get("idempotency-key");
  if (text === null) return null;
  const id = parseRequestId(unquoted(text));
  if (id !== null) return id;
  throw invalidRequest(
    `use the Idempotency-Key ${JSON.stringify(text.slice(0, 100))}`,
    "it is not INDEX-NAME or INDEX-NAME.NUMBER",
    "INDEX is the X-Proa-Applied of any response; choose a NAME of 1 to 64 letters, digits or underscores",
  );
}

/** The draft standard writes the key as a structured-field string (RFC 8941 §3.3.3). Its parameters are ignored. */
function unquoted(text: string): string {
  return /^"([\x20\x21\x23-\x5b\x5d-\x7e]*)"(?:[ ]*;.*)?$/.exec(text.trim())?.[1] ?? text;
}
