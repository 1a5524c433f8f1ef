/** How keys are typed: as text, or encoded if they contain bytes that a command line cannot hold. */
import { optionOr } from "../parser/command.ts";
import { choice } from "../parser/values.ts";
import { argumentBytes } from "./argument_bytes.ts";
import { base64Decode, hexDecode, percentDecode, utf8Text } from "../../src/lib/text/key_text.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { keyBytesMax, validateBoundLength, validateKeyLength, throwIfInvalid } from "../../src/wire/limits.ts";

export type KeyEncoding = "text" | "percent" | "hex" | "base64";

/** Shared by all subcommands that take keys. */
export const keyEncoding = optionOr(
  "encoding",
  choice("text", "percent", "hex", "base64"),
  "text",
  "how keys are typed: text (UTF-8), percent (%00 for bytes), hex or base64",
);

interface KeyArgument {
  readonly text: string;
  readonly encoding: KeyEncoding;
  /** The subcommand, for errors. */
  readonly verb: string;
}

/** Decodes a typed key. Throws USAGE, and INVALID_REQUEST or TOO_LARGE for a key that a node would reject. */
export function parseKey(input: KeyArgument): Uint8Array {
  const key = decode(input);
  throwIfInvalid(validateKeyLength(input.verb, key.length));
  return key;
}

/** Decodes a typed prefix or range bound, which may be empty. */
export function parseBound(input: KeyArgument): Uint8Array {
  const bound = decode(input);
  throwIfInvalid(validateBoundLength(input.verb, "start", bound.length));
  return bound;
}

/** The text that a typed prefix stands for; null if the prefix is not in that encoding, or not UTF-8. */
export function prefixText(typed: string, encoding: KeyEncoding): string | null {
  if (encoding === "text") return typed;
  const bytes = decoders[encoding](typed);
  return bytes && utf8Text(bytes);
}

/** Decodes a text to search for. Throws USAGE if no key can contain it. */
export function parseSearch(input: KeyArgument): Uint8Array {
  const text = decode(input);
  if (text.length <= keyBytesMax) return text;
  throw new ProaError(
    "USAGE",
    `Cannot search: the text has ${text.length} bytes, and a key has at most ${keyBytesMax}`,
  );
}

const invalidUtf8Error = {
  action: "read the key argument",
  hint: "encode the key with --key-encoding percent (%FF for a byte), hex or base64",
};

const decoders: Readonly<Record<KeyEncoding, (text: string) => Uint8Array | null>> = {
  text: (text) => argumentBytes(text, invalidUtf8Error),
  percent: percentDecode,
  hex: hexDecode,
  base64: base64Decode,
};

function decode({ text, encoding, verb }: KeyArgument): Uint8Array {
  const bytes = decoders[encoding](text);
  if (bytes !== null) return bytes;
  throw new ProaError("USAGE", `Cannot ${verb}: ${JSON.stringify(text)} is not in the key encoding ${encoding}`, {
    hint: `see proa help kv ${verb}`,
  });
}
