/** Ranges as JSON: bytes that are UTF-8 as text, others in base64. */
import { jsonBytes, percentEncode } from "../../../lib/key_text.ts";
import { successor } from "../../../lib/key_order.ts";
import { mapInSlices } from "../../../service/slices.ts";
import type { RangeResponse } from "../../../wire/mod.ts";
import { versionJson } from "../../../client/watch/event_json.ts";
import type { Json } from "../../../api/types.ts";

/** The response to `GET /v1/kv`. */
export async function rangePage(
  { revision, more, items }: RangeResponse,
  options: { readonly applied: number; readonly keysOnly: boolean },
): Promise<Json<"page">> {
  const last = items.at(-1);
  return {
    revision,
    applied: options.applied,
    kvs: await mapInSlices(items, ({ key, state }) => ({ ...jsonBytes("key", key), ...versionJson(state, options) })),
    more,
    ...(more && last !== undefined && { next: percentEncode(successor(last.key)) }),
  };
}
