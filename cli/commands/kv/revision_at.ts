/** Turns the time of `--at` into a revision. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { usageError } from "../../parser/usage_error.ts";
import { revisionAt } from "../../../src/client/http/kv_requests.ts";
import type { Consistency } from "../../../src/client/operation.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import type { Moment } from "../../../src/lib/moment.ts";

export interface RevisionChoice {
  readonly rev: number | undefined;
  readonly at?: Moment | undefined;
  readonly consistency?: Consistency;
}

/**
 * The revision that `--rev` or `--at` selects; undefined without both. If the time is unknown, the hint is the command
 * that `readAt` builds from the options for the nearest readable revision.
 */
export async function chosenRevision(
  { rev, at, consistency = "linearizable" }: RevisionChoice,
  command: { readonly subcommand: string; readonly readAt: (options: readonly (string | number)[]) => string },
  context: Context,
): Promise<number | undefined> {
  if (at === undefined) return rev;
  if (rev !== undefined) throw usageError(`kv ${command.subcommand}`, "--at and --rev are mutually exclusive");
  try {
    return await revisionAt(clientOf(context), { moment: at, consistency });
  } catch (error) {
    if (!(error instanceof ProaError) || error.code !== "TIME_UNKNOWN") throw error;
    const { revision, reason } = error;
    if (reason === "future_time")
      throw error.with({ hint: `give a time in the past, such as: ${command.readAt(["--at", "1m"])}` });
    if (revision === undefined) throw error;
    throw error.with({ hint: `use the nearest readable revision: ${command.readAt(["--rev", revision])}` });
  }
}
