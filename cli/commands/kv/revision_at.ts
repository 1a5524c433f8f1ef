/** Turns the time of `--at` into a revision. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { usageError } from "../../parser/usage_error.ts";
import { revisionAt } from "../../../src/client/http/kv_requests.ts";
import type { Consistency } from "../../../src/client/operation.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { localTimeText, type Moment } from "../../../src/lib/moment.ts";
import type { TypedMoment } from "./time_options.ts";

export interface RevisionChoice {
  readonly rev: number | undefined;
  readonly at?: TypedMoment | undefined;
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
    // The node formats times in UTC.
    const message = error.message.replace(/\d{4}-\d\d-\d\dT[\d:]{8}Z/g, (utc) => localTimeText(Date.parse(utc)));
    if (reason === "future_time")
      throw error.with({ message, hint: `give a time in the past, such as: ${command.readAt(["--at", "1m"])}` });
    if (revision === undefined) throw error.with({ message });
    throw error.with({ message, hint: `use the nearest readable revision: ${command.readAt(["--rev", revision])}` });
  }
}

/** The local time of `at`, for a message. A duration counts from the local clock. */
export function localMomentText(at: Moment): string {
  return localTimeText(Math.max(0, at.kind === "ago" ? Date.now() - at.agoMs : at.timeMs));
}
