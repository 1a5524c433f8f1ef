/** Builds the commands that the hints of `proa kv` suggest, so that they can be pasted. */
import { type KeyEncoding, prefixText } from "../../input/key_encoding.ts";
import { percentEncode, utf8Text, isTypableKey } from "../../../src/lib/text/key_text.ts";
import { proa, ProaError, type SuggestedCommand } from "../../../src/lib/errors.ts";
import { operandWords, optionWords, prefixFlags } from "../../../src/lib/text/shell_quote.ts";

/** A key or a range, as it was typed. */
export interface TypedKeys {
  readonly key?: string | undefined;
  readonly prefix?: string | undefined;
  readonly start?: string | undefined;
  readonly end?: string | undefined;
  readonly keyEncoding?: KeyEncoding;
}

/** The command line of a subcommand for `keys`. `values` are the arguments after the key. */
export function kvCommand(
  subcommand: string,
  { key, prefix, start, end, keyEncoding = "text" }: TypedKeys,
  options: readonly (string | number)[] = [],
  values: readonly string[] = [],
): SuggestedCommand {
  // A key with a leading dash would need `--`, after which `@FILE` is a literal value.
  const mustHideDash = values[0]?.startsWith("@") === true && key?.startsWith("-") === true;
  const mustEncode =
    keyEncoding === "text" && (mustHideDash || [key, prefix, start, end].some((text = "") => !isTypableKey(text)));
  const encoding = mustEncode ? "percent" : keyEncoding;
  const typed = (text: string): string => {
    const encoded = mustEncode ? percentEncode(Buffer.from(text)) : text;
    return mustHideDash ? `${encoding === "base64" ? "+" : "%2D"}${encoded.slice(1)}` : encoded;
  };
  const range = Object.entries({ prefix, start, end }).flatMap(([name, text]) =>
    text === undefined ? [] : optionWords(name, typed(text)),
  );
  if (["del", "revert"].includes(subcommand)) {
    if (prefix !== undefined) for (const flag of prefixFlags(prefixText(prefix, keyEncoding))) range.push(flag);
    else if (start === "" || end === "") range.push("--allow-empty-prefix");
  }
  const flags = [...range, ...options.map(String), ...(encoding === "text" ? [] : ["--key-encoding", encoding])];
  return proa`kv ${subcommand} ${operandWords(key === undefined ? [] : [typed(key), ...values], flags)}`;
}

/** The prefix that a user probably meant by the key `app/` or `app/*`, or by the prefix `app/*`; otherwise null. */
export function meantPrefix({ key, prefix = "", keyEncoding = "text" }: TypedKeys): string | null {
  if (key === undefined) return prefixOfPattern(prefix);
  if (keyEncoding !== "text" && keyEncoding !== "percent") return null;
  return key.endsWith("/") ? key : prefixOfPattern(key);
}

/** `app/` for the pattern `app/*`, and null for other texts. proa has no patterns, so `*` is an ordinary character. */
export function prefixOfPattern(text: string): string | null {
  return /^[^*]*\*$/.test(text) ? text.slice(0, -1) : null;
}

/** A way to type any key. */
export function typedKey(key: Uint8Array): TypedKeys {
  const text = utf8Text(key);
  return text === null ? { key: percentEncode(key), keyEncoding: "percent" } : { key: text };
}

/** The words with which a suggested command keeps the message of a request. */
export function messageOption({ message }: { readonly message?: string | undefined }): readonly string[] {
  return message === undefined ? [] : optionWords("message", message);
}

/** Rethrows an error. If its outcome is unknown, the error names the id of the retry: `given`, or else that of the request. */
export function withRetryHint(given?: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof ProaError) || error.requestId === undefined) throw error;
    const requestId = given ?? error.requestId;
    throw error.with({
      requestId,
      hint: `repeat it with --request-id ${requestId}: then it takes effect at most once`,
    });
  };
}
