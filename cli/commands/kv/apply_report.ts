/** Prints the plan or the result of `proa kv apply`. Values appear only on request, because logs of CI are widely read. */
import { connectedText } from "../../client/suggested_commands.ts";
import type { Context } from "../../context.ts";
import { type Pair, shortList } from "../../import/pair.ts";
import { escapeBytes } from "../../output/escape.ts";
import { jsonLine, out } from "../../output/output.ts";
import { hotfixesJson, reportHotfixes } from "./apply_hotfixes.ts";
import type { ApplyInput } from "./apply_input.ts";
import { type Change, changeJson, changeText } from "./changes.ts";
import { kvCommand } from "./hints.ts";
import { countDropped, isSkipped, noteDropped } from "./import_leases.ts";
import { eventBytesOf, warnOfLargeRevision } from "./large_revision.ts";
import type { ReviewedPlan } from "../../../src/client/apply/apply.ts";
import type { KeyFate, Plan } from "../../../src/client/apply/plan.ts";
import type { Client } from "../../../src/client/client.ts";
import { jsonBytes } from "../../../src/lib/text/key_text.ts";
import { sameKeyType } from "../../../src/lib/documents/value_types.ts";
import { keyBytes, keyText } from "../../../src/wire/mod.ts";

interface Applied extends ReviewedPlan {
  readonly kind: "done" | "refused";
  readonly revision: number;
  readonly deployment?: number;
  readonly client: Client;
  readonly pairs: readonly Pair[];
  readonly input: ApplyInput;
}

interface Shown {
  readonly prefix: string;
  readonly dryRun: boolean;
  readonly values: boolean;
}

/** The old values that are in memory at once. */
const concurrentGetsMax = 128;
const noValue = new Uint8Array();

export async function reportApply(applied: Applied, shown: Shown, context: Context): Promise<void> {
  const { revision, deployment, plan, input } = applied;
  const { prefix, dryRun, values } = shown;
  const { output } = context;
  const count = (fate: KeyFate): number =>
    [...plan.keys, ...plan.nullChanges].filter((key) => key.fate === fate).length;
  const counts = { added: count("added"), changed: count("changed"), deleted: count("deleted") };
  const unchanged = count("unchanged");
  const hasWritten = !dryRun && differenceCount(plan) > 0;
  const revert = kvCommand("revert", { prefix }, ["--rev", revision - 1, "--until", revision]);
  const undo = hasWritten ? connectedText(revert, context) : undefined;
  warnOfLargeRevision(
    [...plan.changes, ...applied.adopted].reduce(
      (sum, { key, put }) => sum + eventBytesOf(key, put?.value.length ?? null),
      0,
    ),
    context,
  );
  if (output.mode === "table" && output.quiet && !dryRun) return;
  reportHotfixes(applied, dryRun, context);
  noteSkipped(applied, dryRun, context);

  const listed: object[] = [];
  for await (const changes of changesOf(applied, values)) {
    if (output.mode === "table")
      out(changes.map((change) => changeText(change, { output, keysOnly: !values })).join(""));
    else
      for (const change of changes)
        listed.push({ ...changeJson(change, { keysOnly: !values }), source: sourceOf(change, input) });
  }
  if (output.mode !== "table") {
    const skipped = plan.skipped.map(({ key, reason }) => ({ ...jsonBytes("key", key), reason }));
    const from = input.layers[0]?.source.form;
    const result = {
      dry_run: dryRun,
      from,
      revision,
      deployment,
      ...counts,
      unchanged,
      changes: listed,
      skipped,
      undo,
    };
    return out(jsonLine({ ...result, ...hotfixesJson(applied), ...sourcesJson(applied) }));
  }
  const { added, changed, deleted } = counts;
  const unwritable = plan.skipped.filter(({ reason }) => reason !== "if_absent").length;
  const blocked = unwritable === 0 ? "" : `, cannot write ${unwritable}`;
  const end = `rev=${revision}${deployment === undefined ? "" : ` deployment=${deployment}`}\n`;
  if (differenceCount(plan) + unwritable === 0) out(`no changes ${end}`);
  else if (dryRun) out(`would add ${added}, change ${changed}, delete ${deleted}${blocked} ${end}`);
  else out(`added ${added}, changed ${changed}, deleted ${deleted} ${end}undo: ${undo}\n`);
  if (dryRun && differenceCount(plan) > 0 && applied.kind === "done")
    output.note(`to apply this plan, replace --dry-run by --if-rev ${revision}`);
}

/** The number of keys and nulls that a plan changes. */
export function differenceCount({ changes, nullChanges }: Plan): number {
  return changes.length + nullChanges.length;
}

export async function* changesOf(
  { plan, client }: Pick<Applied, "plan" | "client">,
  hasValues: boolean,
): AsyncGenerator<readonly Change[], void, void> {
  const differing = plan.records.filter(({ stored, type }) => !sameKeyType(stored, type));
  const types = new Map(differing.map(({ key, stored, type }) => [keyText(key), { before: stored, after: type }]));
  const nulls = plan.nullChanges.map(({ key }) => ({ key, modRevision: 0, put: null }));
  const changes = [...plan.changes, ...nulls].sort((a, b) => Buffer.compare(a.key, b.key));
  for (let start = 0; start < changes.length; start += concurrentGetsMax) {
    const part = changes.slice(start, start + concurrentGetsMax);
    const old = hasValues ? await Promise.all(part.map(({ key }) => client.get(key, { revision: plan.revision }))) : [];
    yield part.map(({ key, modRevision, put }, at) => ({
      key,
      before: modRevision === 0 ? null : { value: old[at]?.value ?? noValue },
      after: put,
      types: types.get(keyText(key)),
    }));
  }
}

/** The input that gives the new value, or that removes the key. Null for a deleted key that no input mentions. */
function sourceOf({ key, after }: Change, { merged }: ApplyInput): string | null {
  return (after === null ? merged.removerOf(key) : merged.sourceOf(key))?.file ?? null;
}

/** Lists the inputs, and the input of every key in the merged result, whether or not the key changes. */
function sourcesJson({ input: { layers, merged }, pairs }: Applied): object {
  const keys = new Set(pairs.map(({ command }) => keyText(command.key)));
  return {
    inputs: layers.map(({ file, source }) => ({ source: file, from: source.form })),
    sources: [...keys]
      .sort()
      .map(keyBytes)
      .map((key) => ({ ...jsonBytes("key", key), source: merged.sourceOf(key)?.file })),
  };
}

/** A record with `if_absent` is meant to give only the first value. */
function noteSkipped({ plan, pairs }: Applied, dryRun: boolean, context: Context): void {
  const kept = plan.skipped.flatMap(({ key, reason }) => (reason === "if_absent" ? escapeBytes(key) : []));
  if (kept.length > 0)
    context.output.note(`these keys keep their values, because they exist and have if_absent: ${shortList(kept)}`);
  const puts = new Set(plan.changes.map(({ put }) => put));
  noteDropped(countDropped(pairs.filter((pair) => isSkipped(pair) || puts.has(pair.command))), dryRun, context);
}
