/** `proa cluster compact`. */
import type { Context } from "../../context.ts";
import { confirmAtTerminal, failAs } from "../../input/confirmation.ts";
import { adminOf, clientOf } from "../../client/client.ts";
import type { RequestOf } from "../index.ts";
import { listKeys } from "../../../src/client/http/kv_requests.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";

export async function compact({ revision, yes }: RequestOf<"cluster compact">, context: Context): Promise<void> {
  const limit = revision === undefined ? "the current revision" : `revision ${revision}`;
  const question = `Discard the history of the space ${context.globals.space ?? "default"} before ${limit}?`;
  try {
    await confirmAtTerminal({ yes }, context.output, async () => {
      if (revision !== undefined) await checkRevision(revision, context);
      return question;
    });
    const result = await adminOf(context).compact(revision);
    context.output.confirmation(result, `ok the history starts at revision ${result.compacted_revision}`);
  } catch (error) {
    if (!(error instanceof ProaError) || error.code !== "FUTURE_REVISION") throw error;
    throw error.with({ hint: ["to keep only the current values: ", proa`cluster compact`] });
  }
}

/** Throws if the revision is compacted or in the future. */
async function checkRevision(revision: number, context: Context): Promise<void> {
  await listKeys(clientOf(context), { revision, limit: 1, keys_only: true }).catch(failAs("compact the history"));
}
