/** Rejects a prefix that covers more keys than the user probably means, and declares the flags that accept it. */
import { type KeyEncoding, prefixText } from "./key_encoding.ts";
import { escapeText } from "../output/escape.ts";
import { flag } from "../parser/command.ts";
import { usageError } from "../parser/usage_error.ts";
import { lacksSeparator } from "../../src/lib/text/key_text.ts";
import { optionWords, quoteLine } from "../../src/lib/text/shell_quote.ts";

/** The values of both flags. */
export interface PrefixFlags {
  readonly allowEmptyPrefix: boolean;
  readonly allowUnseparatedPrefix: boolean;
}

/** The flag that {@link rejectEmptyPrefix} reads. */
export const allowEmptyPrefix = flag("accept --prefix '', which covers every key of the space");

/** The flag that {@link rejectUnseparatedPrefix} reads. */
export const allowUnseparatedPrefix = flag(
  "accept a prefix such as app, which lacks a final separator and also covers app2/a",
);

/** For a command that writes: throws USAGE for the empty prefix, which an unset variable gives. `command` is like `kv del`. */
export function rejectEmptyPrefix(
  command: string,
  prefix: string | undefined,
  request: { readonly allowEmptyPrefix: boolean },
): void {
  if (prefix !== "" || request.allowEmptyPrefix) return;
  const hint = "add --allow-empty-prefix if that is intended";
  throw usageError(command, "the prefix is empty, so it covers every key of the space", hint);
}

/**
 * For a command that treats its prefix as a folder, or deletes, reverts or grants its keys: throws USAGE for a prefix such as
 * `app`. The empty prefix passes. `prefix` is decoded; `isOption` says whether the user can retype it as the text of `--prefix`.
 */
export function rejectUnseparatedPrefix(
  command: string,
  prefix: string | null | undefined,
  request: { readonly allowUnseparatedPrefix: boolean },
  { isOption = true } = {},
): void {
  if (typeof prefix !== "string" || !lacksSeparator(prefix) || request.allowUnseparatedPrefix) return;
  const shown = escapeText(prefix);
  const reason = `the prefix ${shown} does not end with a separator, so it also covers keys such as ${shown}2/a`;
  const remedy = isOption ? `use ${quoteLine(optionWords("prefix", `${prefix}/`))}` : "end the prefix with a slash";
  throw usageError(command, reason, `${remedy}, or add --allow-unseparated-prefix if that is intended`);
}

/** Both checks, for a prefix that was typed in `--key-encoding`. */
export function rejectWidePrefix(
  command: string,
  typed: string | undefined,
  request: PrefixFlags & { readonly keyEncoding: KeyEncoding },
): void {
  if (typed === undefined) return;
  const { keyEncoding } = request;
  rejectEmptyPrefix(command, typed, request);
  rejectUnseparatedPrefix(command, prefixText(typed, keyEncoding), request, { isOption: keyEncoding === "text" });
}
