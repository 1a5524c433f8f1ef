/** Submits one command on behalf of a call, at most once if the call has a request id. */
import { ByteReader } from "../../lib/byte_reader.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import { type CommandResult, fingerprintOf, onceProblem, readResult, writeOnce } from "../../wire/mod.ts";
import { type Call, submit } from "../call.ts";

/** Sends one command; the result is the caller's. Rejects as `submit` does, and with REQUEST_EXPIRED. */
export async function submitCommand(call: Call, command: Uint8Array): Promise<CommandResult> {
  if (call.idempotency === undefined) return send(call, command);
  const { id, fingerprint } = call.idempotency;
  const writer = new ByteWriter(command.length + 128);
  writeOnce(writer, { ...id, commands: command });
  const digest = fingerprint === null ? undefined : fingerprintOf(fingerprint);
  const { status, body } = await send(call, writer.peek(), digest).catch((error: unknown) => {
    throw withRepetition(error);
  });
  const problem = onceProblem(status);
  if (problem !== null) throw problem;
  return ownResult(new ByteReader(body ?? new Uint8Array(0)));
}

function send(call: Call, body: Uint8Array, fingerprint?: number): Promise<CommandResult> {
  return submit(call, { kind: "write", consistency: "linearizable", count: 1, body, fingerprint }, ownResult);
}

function ownResult(reader: ByteReader): CommandResult {
  const result = readResult(reader);
  return result.body === undefined ? result : { ...result, body: result.body.slice() };
}

/** With a request id, a write with an unknown outcome can be retried safely. */
function withRepetition(error: unknown): unknown {
  if (!(error instanceof ProaError) || error.code !== "OUTCOME_UNKNOWN") return error;
  const { code, message, tried } = error;
  return new ProaError(code, message, {
    hint: "send it again with the same Idempotency-Key: it takes effect at most once",
    tried,
    cause: error,
  });
}
