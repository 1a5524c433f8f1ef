/** Implements `proa kv apply`: checks the input, and explains why an apply has changed nothing. */
import { libraryClient } from "../../client/library.ts";
import type { Context } from "../../context.ts";
import { rejectEmptyPrefix, rejectUnseparatedPrefix } from "../../input/prefix_checks.ts";
import { escapeBytes } from "../../output/escape.ts";
import { err, jsonLine, out } from "../../output/output.ts";
import { flagOrNegation } from "../../parser/negation.ts";
import { usageError } from "../../parser/usage_error.ts";
import type { Supervisor } from "../../process/supervisor.ts";
import type { RequestOf } from "../index.ts";
import { reportRefusedHotfixes } from "./apply_hotfixes.ts";
import { blankRefusalOf, noteOmissions, omissionRefusalOf, readInputs, warnOfReplacements } from "./apply_input.ts";
import { differenceCount, reportApply } from "./apply_report.ts";
import { kvCommand, withRetryHint } from "./hints.ts";
import { isSkipped } from "./import_leases.ts";
import { prefixBytes } from "./import_source.ts";
import type { Deletions } from "./omitted_names.ts";
import { refusalError } from "./apply_refusals.ts";
import { ValueSpool } from "./value_spool.ts";
import { writeJson, writeText } from "./writers.ts";
import { applyKeys, type ApplyOutcome } from "../../../src/client/apply/apply.ts";
import { conflictsMax } from "../../../src/client/apply/conflicts.ts";
import { lateError } from "../../../src/client/apply/late_errors.ts";
import type { Plan } from "../../../src/client/apply/plan.ts";
import { HistoryPin } from "../../../src/client/history_pin.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { jsonBytes } from "../../../src/lib/text/key_text.ts";
import { systemPlatform } from "../../../src/runtime/platform.ts";
import { parseRequestId } from "../../../src/wire/mod.ts";

type ApplyRequest = Omit<RequestOf<"kv apply">, "prefix" | "file" | "failOnHotfix"> & {
  readonly failOnHotfix: boolean | undefined;
  readonly prefix: string;
  readonly files: readonly string[];
};

export async function apply(typed: RequestOf<"kv apply">, context: Context): Promise<void> {
  const request = checked(typed);
  using spool = new ValueSpool(context.runtime);
  const input = await readInputs(request, context, spool);
  warnOfReplacements(input);
  using client = libraryClient(context);
  const { layers, merged } = input;
  const pairs = layers.flatMap((layer) => merged.pairsOf(layer));
  const puts = pairs.flatMap((pair) => (isSkipped(pair) ? [] : pair.command));
  if (puts.length === 0 && !request.allowEmptyInput) {
    const hint = "add --allow-empty-input if that is intended";
    const subject = layers.length > 1 ? "the merged input" : "the input";
    throw usageError("kv apply", `${subject} has no keys, so the apply would delete the whole prefix`, hint);
  }
  const prefix = prefixBytes(request.prefix, "apply");
  const deletionsOf = ({ changes }: Plan): Deletions => ({
    prefix,
    keys: changes.flatMap(({ key, fate }) => (fate === "deleted" ? [key] : [])),
  });
  const check =
    request.check === undefined ? null : { command: request.check, supervisor: await openSupervisor(context) };
  const wanted = {
    prefix,
    puts,
    nulls: merged.nulls(),
    kept: pairs.filter(isSkipped).map(({ command }) => command.key),
    ifRevision: request.ifRev ?? null,
    dryRun: request.dryRun,
    message: request.message,
    failOnHotfix: request.failOnHotfix,
    noAdopt: request.noAdopt,
    awaitsCheck: check !== null,
    allowShrink: request.allowShrink || puts.length === 0,
    refusalOf(plan: Plan) {
      check?.supervisor.exitIfStopped(); // nothing is written yet
      return omissionRefusalOf(input, deletionsOf(plan)) ?? blankRefusalOf(input, plan);
    },
    requestId: request.requestId === undefined ? null : parseRequestId(request.requestId),
  };
  const ports = { store: client, clock: systemPlatform.clock };
  const pin = new HistoryPin();
  const outcome = await applyKeys(ports, wanted, pin.add({})).catch(withRetryHint());
  if (outcome.kind === "conflict") throw reportConflicts(outcome, request, context);
  if (outcome.kind === "refused" && !request.dryRun) {
    if (outcome.refusal.reason === "hotfix") reportRefusedHotfixes(outcome, context);
    throw errorOf(outcome, request);
  }
  const report = async (): Promise<void> => {
    if (outcome.kind === "unlisted") {
      context.output.note(
        "the keys were applied, but the state before that cannot be read, so the changes are not listed",
      );
      return context.output.confirmation({ revision: outcome.revision }, `applied rev=${outcome.revision}`);
    }
    noteOmissions(input, deletionsOf(outcome.plan), context);
    await reportApply({ ...outcome, client, pairs, input }, request, context);
  };
  const { revision } = outcome;
  const hasWritten = outcome.kind === "unlisted" || revision > outcome.plan.revision;
  if (check !== null) {
    const { adoptAfterCheck, checkApply } = await import("./apply_check.ts");
    const applied = { client, pin, prefix: request.prefix, wanted, revision, hasWritten, report };
    await checkApply(applied, check, context);
    await adoptAfterCheck(applied, wanted, context);
    return;
  }
  await report().catch((error: unknown) => {
    if (!hasWritten || !(error instanceof ProaError) || error.applied === "yes") throw error;
    throw lateError(`The keys were applied at revision ${revision}, but cannot be listed`, error, {});
  });
  if (outcome.kind === "unlisted") return;
  const { skipped } = outcome.plan;
  // A drift check reports every difference alike, unless it has asked to fail on a hotfix.
  if (outcome.kind === "refused" && (!request.exitCode || request.failOnHotfix === true))
    throw errorOf(outcome, request);
  const length = differenceCount(outcome.plan) + skipped.filter(({ reason }) => reason !== "if_absent").length;
  if (request.exitCode && length > 0)
    throw new ProaError("CHECK_FAILED", `${length === 1 ? "1 key differs" : `${length} keys differ`} from the input`);
}

async function openSupervisor(context: Context): Promise<Supervisor> {
  return (await import("../../process/supervisor.ts")).Supervisor.open(context);
}

function checked(typed: RequestOf<"kv apply">): ApplyRequest {
  const { prefix, dryRun } = typed;
  const files = [...typed.path, ...typed.file];
  if (files.length === 0) throw usageError("kv apply", "give a file or directory; - is stdin");
  if (typed.path.length > 0 && typed.file.length > 0) {
    const hint = "give all inputs as arguments, or each with its own -f; a later input takes precedence";
    throw usageError("kv apply", "the inputs are given both as arguments and with --file", hint);
  }
  if (files.indexOf("-") !== files.lastIndexOf("-")) throw usageError("kv apply", "only one input can be stdin");
  if (typeof prefix !== "string")
    throw usageError("kv apply", "--prefix is required", "name the keys that the input replaces, as in --prefix app/");
  rejectEmptyPrefix("kv apply", prefix, typed);
  rejectUnseparatedPrefix("kv apply", prefix, typed);
  if (typed.exitCode && !dryRun) throw usageError("kv apply", "--exit-code needs --dry-run");
  if (typed.check?.trim() === "") throw usageError("kv apply", "--check is empty, so it would accept every apply");
  if (typed.check !== undefined && dryRun) throw usageError("kv apply", "--check and --dry-run are mutually exclusive");
  if (typed.requestId !== undefined && dryRun)
    throw usageError("kv apply", "--request-id and --dry-run are mutually exclusive");
  return { ...typed, prefix, files, failOnHotfix: flagOrNegation(typed, "failOnHotfix", "kv apply") };
}

function errorOf({ refusal, revision }: ApplyOutcome & { readonly kind: "refused" }, request: ApplyRequest): ProaError {
  if (refusal.reason !== "hotfix") return refusalError("apply", refusal, revision);
  // A refused apply has used up its request id.
  const replaced = Object.entries({
    "--fail-on-hotfix": request.failOnHotfix === true,
    "--dry-run": request.dryRun,
    "--request-id": request.requestId !== undefined,
  }).flatMap(([name, isTyped]) => (isTyped ? name : []));
  const change = replaced.length === 0 ? "add" : `replace ${replaced.join(" and ")} by`;
  const hint = `add the changes that should stay to the input, or ${change} --if-rev ${revision} to overwrite them`;
  return refusalError("apply", { ...refusal, hint }, revision);
}

/** Prints who changed what, and returns the error. */
function reportConflicts(
  { revision, conflicts }: ApplyOutcome & { readonly kind: "conflict" },
  { prefix, ifRev = 0 }: ApplyRequest,
  { output }: Context,
): ProaError {
  if (output.mode === "table") {
    for (const conflict of conflicts) err(`${escapeBytes(conflict.key)} ${writeText(conflict)}\n`);
    if (conflicts.length === conflictsMax) err("older changes may follow\n");
  } else {
    const listed = conflicts.map((conflict) => writeJson(conflict, jsonBytes("key", conflict.key)));
    out(jsonLine({ revision, conflicts: listed }));
  }
  const changes = kvCommand("diff", { prefix }, ["--rev", ifRev]);
  return new ProaError("PRECONDITION_FAILED", `Cannot apply: keys have changed since the plan of revision ${ifRev}`, {
    hint: [
      "nothing was written; add the changes that should stay to the input, and plan again; to see them: ",
      changes,
    ],
    revision,
  });
}
