/** `proa cluster compact`. */
import type { Context } from "../../context.ts";
import { confirmAtTerminal } from "../../input/confirmation.ts";
import { adminOf } from "../../client/client.ts";
import { ProaError } from "../../../src/lib/errors.ts";

export async function compact(
  { revision, yes }: { readonly revision: number | undefined; readonly yes: boolean },
  context: Context,
): Promise<void> {
  const limit = revision === undefined ? "the current revision" : `revision ${revision}`;
  const question = `Discard the history of the space ${context.globals.space ?? "default"} before ${limit}?`;
  await confirmAtTerminal({ yes }, context.output, () => question);
  const result = await adminOf(context)
    .compact(revision)
    .catch((error: unknown) => {
      if (!(error instanceof ProaError) || error.code !== "FUTURE_REVISION") throw error;
      throw error.with({ hint: "to keep only the current values: proa cluster compact" });
    });
  context.output.confirmation(result, `ok the history starts at revision ${result.compacted_revision}`);
}
