/** Detects that a missing key was meant as a prefix. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import type { KeyEncoding } from "../../input/key_encoding.ts";
import { stdoutIsTerminal } from "../../output/output.ts";
import { listKeys } from "../../../src/client/http/kv_requests.ts";
import { ProaError } from "../../../src/lib/errors.ts";

const slash = "/".charCodeAt(0);
/** The lookup only serves a hint, so it must not delay the error. Milliseconds. */
const lookupTimeoutMs = 1000;

/**
 * The prefix to type if keys exist under `key` or `key/`; otherwise null. Scripts often test for missing keys, so they
 * pay for the lookup only if the key ends with a slash.
 */
export async function prefixWithKeys(
  key: Uint8Array,
  typed: { readonly text: string; readonly keyEncoding: KeyEncoding; readonly revision?: number | undefined },
  context: Context,
): Promise<string | null> {
  const hasSlash = key.at(-1) === slash;
  if (!hasSlash && (typed.keyEncoding !== "text" || !stdoutIsTerminal())) return null;
  const now = performance.now();
  const client = clientOf(context, { deadline: now + Math.min(lookupTimeoutMs, (context.deadline - now) / 2) });
  try {
    const prefix = hasSlash ? key : Uint8Array.from([...key, slash]);
    const query = { prefix, limit: 1, keys_only: true, consistency: "stale", revision: typed.revision } as const;
    const { kvs } = await listKeys(client, query);
    return kvs.length === 0 ? null : hasSlash ? typed.text : `${typed.text}/`;
  } catch (error) {
    if (error instanceof ProaError) return null;
    throw error;
  }
}
