/** A value on the command line: literal text, `-` for stdin, or `@file`. */
import { fileBytes } from "./file_bytes.ts";
import { readFully } from "../process/descriptors.ts";
import { typedText } from "./typed_text.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { defaultCommandLimits } from "../../src/wire/limits.ts";

const stdin = 0;
const { valueBytesMax } = defaultCommandLimits;

/** The bytes of `text`. Throws TOO_LARGE beyond what nodes accept, without reading further, and USAGE for an unreadable file. */
export function typedValue(text: string): Uint8Array<ArrayBuffer> {
  const value =
    text === "-"
      ? readFully(stdin, valueBytesMax)
      : text.startsWith("@")
        ? fileBytes(text.slice(1), { what: "the value", bytesMax: valueBytesMax, hint: unreadableHint })
        : typedText(text, notText);
  if (value !== null && value.length <= valueBytesMax) return value;
  throw new ProaError("TOO_LARGE", `Cannot put: the value has more than ${valueBytesMax} bytes`, {
    hint: "split it over several keys",
  });
}

const notText = {
  cannot: "read the value argument",
  hint: "pass bytes through stdin or a file: proa kv put KEY - or proa kv put KEY @FILE",
};

const unreadableHint =
  "@FILE reads a file; pass a value that begins with @ through stdin: printf %s '@…' | proa kv put KEY -";
