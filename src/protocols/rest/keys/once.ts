/** Writes of the HTTP routes: one command, under the id that `Idempotency-Key` names, if it does (docs/reference/http.md). */
import { ByteReader } from "../../../lib/byte_reader.ts";
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { invalidRequest, ProaError } from "../../../lib/errors.ts";
import { submit } from "../../../service/call.ts";
import {
  type CommandResult,
  fingerprinted,
  onceProblem,
  parseRequestId,
  readResult,
  type RequestId,
  writeOnce,
} from "../../../wire/mod.ts";
import type { Exchange, RequestHeaders } from "../request/exchange.ts";

/** Sends one command; the result is the caller's. Rejects as `submit` does, and with REQUEST_EXPIRED. */
export async function submitCommand(exchange: Exchange, command: Uint8Array): Promise<CommandResult> {
  const id = requestIdOf(exchange.request.headers);
  if (id === null) return await send(exchange, command);
  const writer = new ByteWriter(command.length + 128);
  const fingerprint = exchange.request.headers.get("idempotency-fingerprint");
  const commands = fingerprint === null ? command : fingerprinted(command, Buffer.from(fingerprint, "latin1"));
  writeOnce(writer, { ...id, commands });
  const { status, body } = await send(exchange, writer.peek()).catch((error: unknown) => {
    throw withRepetition(error);
  });
  const problem = onceProblem(status);
  if (problem !== null) throw problem;
  return ownResult(new ByteReader(body ?? new Uint8Array(0)));
}

function send(exchange: Exchange, body: Uint8Array): Promise<CommandResult> {
  return submit(exchange, { kind: "write", consistency: "linearizable", count: 1, body }, ownResult);
}

function ownResult(reader: ByteReader): CommandResult {
  const result = readResult(reader);
  return result.body === undefined ? result : { ...result, body: result.body.slice() };
}

/** The id of the request; null without one. Throws INVALID_REQUEST. */
export function requestIdOf(headers: RequestHeaders): RequestId | null {
  const text = headers.get("idempotency-key");
  if (text === null) return null;
  const id = parseRequestId(unquoted(text));
  if (id !== null) return id;
  throw invalidRequest(
    `take the Idempotency-Key ${JSON.stringify(text.slice(0, 100))}`,
    "it is not INDEX-NAME or INDEX-NAME.NUMBER",
    "INDEX is the X-Proa-Applied of any answer, NAME is yours: 1 to 64 letters, digits or underscores",
  );
}

/** The draft standard writes the key as a string of structured fields (RFC 8941 §3.3.3), whose parameters say nothing here. */
function unquoted(text: string): string {
  return /^"([\x20\x21\x23-\x5b\x5d-\x7e]*)"(?:[ ]*;.*)?$/.exec(text.trim())?.[1] ?? text;
}

/** What is unknown can be asked again. */
function withRepetition(error: unknown): unknown {
  if (!(error instanceof ProaError) || error.code !== "OUTCOME_UNKNOWN") return error;
  const { code, message, tried } = error;
  return new ProaError(code, message, {
    hint: "send it again with the same Idempotency-Key: it takes effect at most once",
    tried,
    cause: error,
  });
}
