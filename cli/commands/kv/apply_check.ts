/** Implements `proa kv apply --check`: runs a command after the apply, and undoes the apply unless that command succeeds. */
import { connectorOf } from "../../client/suggested_commands.ts";
import type { Context } from "../../context.ts";
import { shortList } from "../../import/pair.ts";
import { escapeBytes } from "../../output/escape.ts";
import { err, warn } from "../../output/output.ts";
import { errorReport } from "../../output/error_report.ts";
import type { Supervisor } from "../../process/supervisor.ts";
import { reportHotfixes } from "./apply_hotfixes.ts";
import { differenceCount } from "./apply_report.ts";
import { kvCommand } from "./hints.ts";
import { applyKeys, type ApplyRequest } from "../../../src/client/apply/apply.ts";
import { acceptApply, type CheckedApply, rejectApply } from "../../../src/client/apply/check.ts";
import { lateError } from "../../../src/client/apply/late_errors.ts";
import type { Plan } from "../../../src/client/apply/plan.ts";
import type { Refusal } from "../../../src/client/apply/refusals.ts";
import type { Client } from "../../../src/client/client.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import type { Ending } from "../../../src/runtime/launcher.ts";
import { systemPlatform } from "../../../src/runtime/platform.ts";

export interface ReportedApply extends CheckedApply {
  readonly client: Client;
  /** Prints the result of the apply. A killed job leaves its undo command in the log. */
  readonly report: () => Promise<void>;
}

/**
 * Resolves if the check has passed, and the input is in effect. `supervisor` was opened before the apply, so a signal during the apply leads to the undo
 * too. After a signal, this ends the process as that signal would.
 */
export async function checkApply(
  applied: ReportedApply,
  { command, supervisor }: { readonly command: string; readonly supervisor: Supervisor },
  context: Context,
): Promise<void> {
  let ending: Ending | undefined;
  let cause = "the check was cancelled";
  try {
    await applied.report();
    if (!supervisor.stopped.aborted)
      ending = await supervisor.run({ command: lineOf(command, context), variables: {} });
    if (!supervisor.stopped.aborted) cause = `the check exited with ${ending?.status}`;
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    cause = `the check could not run (${error.message})`;
  }
  if (ending?.status === 0 && !supervisor.stopped.aborted) return acceptApply(applied.client, applied);
  const failure = await undoApply(applied, cause);
  if (!supervisor.stopped.aborted) throw failure;
  const connected =
    failure.hint === undefined ? failure : failure.with({ hint: connectorOf(context)(failure.hintParts) });
  err(errorReport(connected, context.output.mode !== "table").text);
  supervisor.exitIfStopped(ending);
}

/**
 * Adopts the hotfixes that the input keeps, unless `noAdopt` is set. That belongs to the deployment that has passed its check, or is a deployment of
 * its own if the apply has changed nothing. A failure leaves them hotfixes, which is safe.
 */
export async function adoptAfterCheck(
  { client, pin, hasWritten }: ReportedApply,
  applied: ApplyRequest,
  context: Context,
): Promise<void> {
  const request = {
    ...applied,
    ifRevision: null,
    requestId: null,
    awaitsCheck: false,
    noDeployment: hasWritten,
    message: hasWritten ? "Adopt the hotfixes that the input keeps" : applied.message,
    refusalOf: (plan: Plan): Refusal | null =>
      differenceCount(plan) === 0 ? null : { reason: "hotfix", problem: "keys were changed after the check" },
  };
  try {
    const outcome = await applyKeys({ store: client, clock: systemPlatform.clock }, request, pin.add({}));
    if (outcome.kind === "done") reportHotfixes(outcome, false, context);
    else context.output.note("keys were changed after the check, so no hotfix was adopted");
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    warn(`the check has passed, but the hotfixes that the input keeps may remain hotfixes: ${error.message}`);
  }
}

/** With --json, stdout has only the result of the apply. */
function lineOf(command: string, { output }: Context): string {
  if (output.mode === "table") return command;
  return process.platform === "win32" ? `(${command}) 1>&2` : `exec >&2; ${command}`;
}

/** Returns the error that says in which state the prefix is left. */
export async function undoApply(applied: Omit<ReportedApply, "report">, cause: string): Promise<ProaError> {
  const { client, prefix, hasWritten } = applied;
  const outcome = await rejectApply(client, applied, `Undo: ${cause}`);
  const subject = hasWritten ? "The apply" : "The unchecked deployment";
  if (outcome.kind !== "stuck") {
    const kept = outcome.kind === "undone" ? outcome.kept.map((key) => escapeBytes(key)) : [];
    const undone = `${subject} was undone${kept.length === 0 ? "" : `, except for later writes to ${shortList(kept)}`}`;
    return new ProaError(
      "CHECK_FAILED",
      `${outcome.kind === "undone" ? undone : outcomeTexts[outcome.kind]}: ${cause}`,
      {
        applied: hasWritten || outcome.kind === "undone" ? "yes" : "no",
      },
    );
  }
  const { error, revision, earlier } = outcome;
  const state = error.applied === "no" ? "is still in effect" : "may still be in effect";
  const problem =
    earlier === null
      ? `${subject} ${state}, although ${cause}`
      : `${subject} was undone: ${cause}. Deployment ${earlier} ${state}, although it has failed its check too`;
  const repeat = revision && kvCommand("revert", { prefix }, ["--rev", revision - 1, "--until", revision]);
  return lateError(problem, error, {
    hint: error.code === "PRECONDITION_FAILED" || !repeat ? error.hintParts : ["to repeat the undo: ", repeat],
  });
}

const outcomeTexts = {
  replaced: "Nothing was undone, because the apply is no longer in effect",
  accepted: "Nothing was undone, because the deployment was accepted before",
  overwritten: "Nothing was undone, because hotfixes have replaced all changes of the deployment",
  unchanged: "The apply had no changes to undo",
} as const;
