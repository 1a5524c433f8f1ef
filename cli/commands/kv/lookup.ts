/** Requests that only serve a hint or a warning, and must neither fail nor delay the command. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import type { KeyEncoding } from "../../input/key_encoding.ts";
import { stdoutIsTerminal } from "../../output/output.ts";
import { prefixOfPattern } from "./hints.ts";
import type { HttpClient } from "../../../src/client/http/client.ts";
import { listKeys } from "../../../src/client/http/kv_requests.ts";
import { nullIfFailed } from "../../../src/lib/errors.ts";

const slash = "/".charCodeAt(0);
/** The time limit of a lookup. Milliseconds. */
const lookupTimeoutMs = 1000;

/** Null if `read` fails or is slow. A command may need several lookups, so each gets a share of what is left of --timeout. */
export function lookUp<T>(
  read: (client: HttpClient) => Promise<T>,
  context: Context,
  limitMs = lookupTimeoutMs,
): Promise<T | null> {
  const now = performance.now();
  const budgetMs = context.globals.timeoutMs === null ? limitMs : (context.deadline - now) / 4;
  return read(clientOf(context, { deadline: now + Math.min(limitMs, budgetMs) })).catch(nullIfFailed);
}

/**
 * The prefix to type if keys exist under `key` or `key/`, or match it as a pattern; otherwise null. Scripts often test for
 * missing keys, so they pay for the lookup only if the key ends with a slash or a star.
 */
export async function prefixWithKeys(
  key: Uint8Array,
  typed: { readonly text: string; readonly keyEncoding: KeyEncoding; readonly revision?: number | undefined },
  context: Context,
): Promise<string | null> {
  const { text, keyEncoding } = typed;
  const hasSlash = key.at(-1) === slash;
  const stem = keyEncoding === "text" ? prefixOfPattern(text) : null;
  if (stem === "") return null; // a hint must not lead to a delete of every key
  if (!hasSlash && stem === null && (keyEncoding !== "text" || !stdoutIsTerminal())) return null;
  const [prefix, prefixText] = hasSlash
    ? [key, text]
    : stem === null
      ? [Uint8Array.from([...key, slash]), `${text}/`]
      : [key.subarray(0, -1), stem];
  const query = { prefix, limit: 1, keys_only: true, consistency: "stale", revision: typed.revision } as const;
  const page = await lookUp((client) => listKeys(client, query), context);
  return page === null || page.kvs.length === 0 ? null : prefixText;
}
