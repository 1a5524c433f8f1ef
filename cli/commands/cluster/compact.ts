/** `proa cluster compact`. */
import type { Context } from "../../context.ts";
import { adminOf } from "../../client/client.ts";

export async function compact(
  { revision }: { readonly revision: number | undefined },
  context: Context,
): Promise<void> {
  const result = await adminOf(context).compact(revision);
  context.output.confirmation(result, `ok the history starts at revision ${result.compacted_revision}`);
}
