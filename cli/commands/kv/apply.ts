/** Implements `proa kv apply`: checks the input, and explains why an apply has changed nothing. */
import { libraryClient } from "../../client/library.ts";
import type { Context } from "../../context.ts";
import type { Source } from "../../import/formats.ts";
import { badLine, QuotingError } from "../../import/pair.ts";
import { escapeBytes, escapeText } from "../../output/escape.ts";
import { localTimeText } from "../../output/local_time.ts";
import { err, jsonLine, out, warn } from "../../output/output.ts";
import { usageError } from "../../parser/usage_error.ts";
import type { RequestOf } from "../index.ts";
import { reportApply } from "./apply_report.ts";
import { kvCommand } from "./hints.ts";
import { dropFormerEntries } from "./import_leases.ts";
import {
  type ImportInput,
  openSource,
  prefixBytes,
  readAll,
  requireChosenNesting,
  underPrefix,
  unseparatedPrefix,
} from "./import_source.ts";
import { reportOmittedNames } from "./omitted_names.ts";
import { ValueSpool } from "./value_spool.ts";
import { applyKeys, type ApplyOutcome } from "../../../src/client/apply/apply.ts";
import { conflictsMax } from "../../../src/client/apply/conflicts.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { jsonBytes } from "../../../src/lib/key_text.ts";
import { timeText } from "../../../src/lib/moment.ts";
import { systemPlatform } from "../../../src/runtime/platform.ts";
import { parseRequestId } from "../../../src/wire/mod.ts";

type ApplyRequest = Omit<RequestOf<"kv apply">, "prefix" | "file"> & { readonly prefix: string; readonly file: string };

export async function apply(typed: RequestOf<"kv apply">, context: Context): Promise<void> {
  const request = checked(typed);
  using spool = new ValueSpool(context.runtime);
  const input = await readInput(request, context, spool).catch((error: unknown) => {
    throw error instanceof QuotingError && request.values ? error.quoting : error;
  });
  using client = libraryClient(context);
  const pairs = await dropFormerEntries(client, input.pairs, input.form);
  const puts = pairs.flatMap(({ command, dropped }) => (dropped === "lock" ? [] : command));
  if (puts.length === 0 && !request.allowEmptyInput && !request.yes) {
    const hint = "add --allow-empty-input if that is intended";
    throw usageError("kv apply", "the input has no keys, so the apply would delete the whole prefix", hint);
  }
  const wanted = {
    prefix: prefixBytes(request.prefix, "apply"),
    puts,
    kept: pairs.flatMap(({ command, dropped }) => (dropped === "lock" ? command.key : [])),
    ifRevision: request.ifRev ?? null,
    dryRun: request.dryRun,
    requestId: request.requestId === undefined ? null : parseRequestId(request.requestId),
  };
  const outcome = await applyKeys({ store: client, clock: systemPlatform.clock }, wanted, {}).catch(withRetryHint);
  if (outcome.kind === "conflict") throw reportConflicts(outcome, request, context);
  if (outcome.kind === "unlisted") {
    warn("the keys were applied, but the state before that cannot be read, so the changes are not listed");
    return context.output.confirmation({ revision: outcome.revision }, `applied rev=${outcome.revision}`);
  }
  const { changes, skipped } = outcome.plan;
  const deleted = changes.flatMap(({ key, fate }) => (fate === "deleted" ? [key] : []));
  reportOmittedNames(input.source, { prefix: wanted.prefix, keys: deleted, dryRun: request.dryRun }, context);
  await reportApply({ ...outcome, client, pairs, form: input.form }, request, context);
  const length = changes.length + skipped.filter(({ reason }) => reason !== "if_absent").length;
  if (request.exitCode && length > 0)
    throw new ProaError("CHECK_FAILED", `${length === 1 ? "1 key differs" : `${length} keys differ`} from the input`);
}

/** An unset variable must not select every key, so the empty prefix needs its option in scripts too. */
function checked(typed: RequestOf<"kv apply">): ApplyRequest {
  const { prefix, yes, dryRun } = typed;
  const file = typed.path ?? typed.file;
  if (file === undefined || (typed.path !== undefined && typed.file !== undefined))
    throw usageError("kv apply", "give one file or directory; - is stdin");
  if (typeof prefix !== "string")
    throw usageError("kv apply", "--prefix is required", "name the keys that the input replaces, as in --prefix app/");
  if (prefix === "" && !typed.allowEmptyPrefix && !yes) {
    const hint = "add --allow-empty-prefix if that is intended";
    throw usageError("kv apply", "the prefix is empty, so the input would replace every key", hint);
  }
  const unseparated = typed.allowUnseparatedPrefix || yes ? null : unseparatedPrefix(prefix);
  if (unseparated !== null) {
    const { reason, example, hint } = unseparated;
    throw usageError("kv apply", `${reason}, so the apply would delete keys such as ${example}`, hint);
  }
  if (typed.exitCode && !dryRun) throw usageError("kv apply", "--exit-code needs --dry-run");
  if (typed.requestId !== undefined && dryRun)
    throw usageError("kv apply", "--request-id and --dry-run are mutually exclusive");
  return { ...typed, prefix, file };
}

async function readInput(
  request: ApplyRequest,
  context: Context,
  spool: ValueSpool,
): Promise<ImportInput & { readonly source: Source }> {
  const opened = await openSource(request, "apply");
  const source = underPrefix(opened, prefixBytes(request.prefix, "apply"));
  const input = await readAll(source, { ifAbsent: false }, context, spool);
  if (opened.partial) {
    const { line, reason } = opened.partial;
    throw badLine(line, `an apply needs the complete input, but ${reason}`, "dump all keys with their values");
  }
  requireChosenNesting(opened, request, "apply");
  const expiring = input.pairs.find(({ command }) => command.ttlMs !== undefined);
  if (expiring !== undefined) {
    const reason = `${escapeBytes(expiring.command.key)} has a ttl, and an apply leaves keys with a lease alone`;
    throw usageError("kv apply", reason, ["write such keys with ", proa`kv import`]);
  }
  for (const note of opened.notes ?? []) context.output.note(escapeText(note));
  return { ...input, source: opened };
}

function withRetryHint(error: unknown): never {
  if (!(error instanceof ProaError) || error.requestId === undefined) throw error;
  throw error.with({ hint: `repeat it with --request-id ${error.requestId}: then it takes effect at most once` });
}

/** Prints who changed what, and returns the error. */
function reportConflicts(
  { revision, conflicts }: ApplyOutcome & { readonly kind: "conflict" },
  { prefix, ifRev = 0 }: ApplyRequest,
  { output }: Context,
): ProaError {
  if (output.mode === "table") {
    for (const { key, kind, author, timeMs, revision: at } of conflicts) {
      const origin = `${author === null ? "" : ` by ${escapeText(author)}`}${timeMs === null ? "" : ` at ${localTimeText(timeMs)}`}`;
      err(`${escapeBytes(key)} was ${kind === "put" ? "written" : "deleted"}${origin} (revision ${at})\n`);
    }
    if (conflicts.length === conflictsMax) err("older changes may follow\n");
  } else {
    const listed = conflicts.map(({ key, kind, author, timeMs, revision: at }) => ({
      ...{ type: kind, ...jsonBytes("key", key), revision: at, author },
      time: timeMs === null ? undefined : timeText(timeMs),
    }));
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
