/** Implements `proa kv put`: writes one value, optionally with a condition or a lease. */
import { fstatSync, statSync } from "node:fs";
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { parseKey } from "../../input/key_encoding.ts";
import type { ValueSource } from "../../parser/command.ts";
import { usageError } from "../../parser/usage_error.ts";
import { putKey } from "../../../src/client/http/kv_requests.ts";
import { optionWords } from "../../../src/lib/text/shell_quote.ts";
import { kvCommand, type TypedKeys } from "./hints.ts";
import { fileBytes } from "../../input/file_bytes.ts";
import { readFully } from "../../process/descriptors.ts";
import { argumentBytes } from "../../input/argument_bytes.ts";
import type { RequestOf } from "../index.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { defaultCommandLimits } from "../../../src/wire/limits.ts";

export async function put(request: RequestOf<"kv put">, context: Context): Promise<void> {
  if (request.ifAbsent && request.ifRev !== undefined)
    throw usageError("kv put", "--if-absent and --if-rev are mutually exclusive");
  if (request.ttl !== undefined && request.lease !== undefined)
    throw usageError("kv put", "--ttl and --lease are mutually exclusive");
  const key = parseKey({ text: request.key, encoding: request.keyEncoding, verb: "put" });
  const { ttl, lease, message, requestId } = request;
  const written = await putKey(clientOf(context), {
    query: { key, lease, ttl: ttl === undefined ? null : `${ttl}ms`, message },
    body: readValueArgument(request.value, request, optionsOf(request)),
    expected: request.ifAbsent ? null : request.ifRev,
    requestId,
  });
  const granted = written.lease === undefined ? "" : ` lease=${written.lease}`;
  context.output.confirmation(written, `ok rev=${written.revision}${granted}`);
}

/** The condition, the lease and the message, which a suggested command must keep. */
function optionsOf({ ifAbsent, ifRev, ttl, lease, message }: RequestOf<"kv put">): readonly string[] {
  const values = Object.entries({ "if-rev": ifRev, ttl: ttl && `${ttl}ms`, lease, message });
  const options = values.flatMap(([name, value]) => (value === undefined ? [] : optionWords(name, String(value))));
  return ifAbsent ? ["--if-absent", ...options] : options;
}

const stdin = 0;
const { valueBytesMax } = defaultCommandLimits;

/**
 * The bytes of a value. Throws TOO_LARGE beyond what nodes accept, without reading further, and USAGE for an unreadable
 * file or an empty stream.
 */
export function readValueArgument(
  source: ValueSource,
  keys: TypedKeys,
  options: readonly string[] = [],
): Uint8Array<ArrayBuffer> {
  const fromStdin = kvCommand("put", keys, options, ["-"]);
  const unreadableHint = ["@FILE reads a file; to store the text itself, pass it through stdin: ", fromStdin];
  const notTextMessage = { action: "read the value argument", hint: ["pass the bytes through stdin: ", fromStdin] };
  const value =
    source.kind === "stdin"
      ? readFully(stdin, valueBytesMax)
      : source.kind === "file"
        ? fileBytes(source.path, { what: "the value", bytesMax: valueBytesMax, hint: unreadableHint })
        : argumentBytes(source.text, notTextMessage);
  if (value?.length === 0 && isStream(source))
    throw usageError(
      "kv put",
      `${source.kind === "stdin" ? "stdin" : "the pipe"} is empty, perhaps because a command has failed`,
      ["to store an empty value: ", kvCommand("put", keys, options, [""])],
    );
  if (value !== null && value.length <= valueBytesMax) return value;
  throw new ProaError("TOO_LARGE", `Cannot put: the value has more than ${valueBytesMax} bytes`, {
    hint: "split it over several keys",
  });
}

/** Whether the value comes from another program, whose failure looks like the end of its output. */
function isStream(source: ValueSource): boolean {
  if (source.kind === "stdin") return !fstatSync(stdin).isFile();
  if (source.kind === "text" || source.path === "/dev/null") return false;
  return statSync(source.path, { throwIfNoEntry: false })?.isFile() !== true;
}
