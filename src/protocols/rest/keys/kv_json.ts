/** Ranges as JSON: bytes that are UTF-8 as text, others in base64. */
import { jsonBytes, percentEncode } from "../../../lib/key_text.ts";
import { successor } from "../../../lib/key_order.ts";
import { mapInSlices } from "../../../service/slices.ts";
import type { RangeResponse, RangeItem } from "../../../wire/mod.ts";

/** The response to `GET /v1/kv`. */
export async function rangePage(
  { revision, more, items }: RangeResponse,
  options: { readonly applied: number; readonly keysOnly: boolean },
): Promise<Record<string, unknown>> {
  const last = items.at(-1);
  return {
    revision,
    applied: options.applied,
    kvs: await mapInSlices(items, (item) => itemJson(item, options)),
    more,
    ...(more && last !== undefined && { next: percentEncode(successor(last.key)) }),
  };
}

function itemJson({ key, state }: RangeItem, { keysOnly }: { readonly keysOnly: boolean }): Record<string, unknown> {
  return {
    ...jsonBytes("key", key),
    ...(!keysOnly && jsonBytes("value", state.value)),
    create_revision: state.createRevision,
    mod_revision: state.modRevision,
    version: state.version,
    lease: state.lease,
  };
}
