/** Implements `proa kv import` for files and directories. */
import type { Source } from "../../import/formats.ts";
import type { Context } from "../../context.ts";
import { escapeBytes, escapeText } from "../../output/escape.ts";
import { out } from "../../output/output.ts";
import { usageError } from "../../parser/usage_error.ts";
import { printUndo } from "./undo.ts";
import { badLine, type Pair } from "../../import/pair.ts";
import { splitAtDuplicates, RepeatedKeys } from "../../import/repeated_keys.ts";
import { libraryClient } from "../../client/library.ts";
import type { Client } from "../../../src/client/client.ts";
import { jsonBytes } from "../../../src/lib/text/key_text.ts";
import { runsOf } from "../../../src/client/rpc/runs.ts";
import { exitOfCode, type Hint, nullIfFailed, ProaError } from "../../../src/lib/errors.ts";
import { keyText } from "../../../src/wire/mod.ts";
import { revertInBatches } from "../../../src/client/keys/revert.ts";
import { revertStoreOf } from "../../../src/client/keys/revert_store.ts";
import {
  countDropped,
  type DroppedCounts,
  isSkipped,
  leasedVersions,
  noteDropped,
  overStored,
} from "./import_leases.ts";
import {
  type ImportInput,
  type Item,
  itemOf,
  noteSkippedLines,
  openSource,
  prefixBytes,
  readAll,
  underPrefix,
} from "./import_source.ts";
import { ImportTypes } from "./import_types.ts";
import type { ImportWrites } from "./import_writes.ts";
import { eventBytesOf, warnOfLargeRevision } from "./large_revision.ts";
import { blankRefusal, noDeletions, noteOmittedNames, omissionRefusal } from "./omitted_names.ts";
import { refusalError } from "./apply_refusals.ts";
import type { Change } from "./changes.ts";
import type { RequestOf } from "../index.ts";
import type { WithPrefix } from "../../parser/key_prefix.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";
import type { SkippedKey } from "../../../src/client/apply/plan.ts";
import { hotfixesIn } from "../../../src/client/apply/hotfixes.ts";
import { InnerPrefixes, ownerOf } from "../../../src/client/apply/owners.ts";
import { numberAt, numbered } from "../../../src/client/keys/deployments.ts";
import { inBatches, nullIfCompacted, withHotfix } from "../../../src/client/last_write.ts";
import {
  hotfixRefusal,
  intrusionRefusal,
  type Refusal,
  shrinkRefusal,
  unwritableRefusal,
} from "../../../src/client/apply/refusals.ts";
import { isPrefixOf } from "../../../src/lib/bytes/key_order.ts";
import { type KeyDecision, Planner } from "../../../src/client/apply/planner.ts";

export type ImportRequest = WithPrefix<RequestOf<"kv import">>;

/** The progress of an import. */
interface Progress {
  imported: number;
  skipped: number;
  readonly dropped: DroppedCounts;
  revision: number | null;
  /** The keys that lack the value of the input, because their `if_rev` does not hold. */
  readonly outdated: SkippedKey[];
}

export async function importFile(request: ImportRequest, writes: ImportWrites, context: Context): Promise<void> {
  const { prefix } = request;
  if (request.delete && prefix === undefined) {
    const hint = "name the keys that the input replaces, as in --prefix app/";
    throw usageError("kv import", "--delete needs --prefix", hint);
  }
  const opened = await openSource({ ...request, needsContent: !request.delete && !request.allowEmptyInput }, "import");
  const source = prefix === undefined ? opened : underPrefix(opened, { ...request, prefix }, "import");
  await importSource({ source, opened }, request, writes, context);
  if (opened.partial) context.output.note(`warning: line ${opened.partial.line}: ${opened.partial.reason}`);
  for (const note of opened.notes ?? []) context.output.note(escapeText(note));
}

/** `source` has the keys as they are stored. `opened` is the same input as it was read. */
export async function importSource(
  { source, opened = source }: { readonly source: Source; readonly opened?: Source },
  request: ImportRequest,
  writes: ImportWrites,
  context: Context,
): Promise<void> {
  if (!request.delete && !request.dryRun) {
    const progress = await run(source, request, writes, context);
    report(progress, context);
    noteOmittedNames(opened, noDeletions, context);
    return rejectOutdated(progress);
  }
  using spool = new (await import("./value_spool.ts")).ValueSpool(context.runtime);
  const input = await readAll(source, request, context, spool);
  const deletePrefix = request.delete ? (request.prefix ?? "") : null;
  if (request.delete) requireComplete(opened, input, request);
  using client = libraryClient(context);
  const read = async () => {
    const types = await ImportTypes.read(client, request.prefix);
    const deleted = deletePrefix === null ? null : prefixBytes(deletePrefix, "import");
    const scope = deleted && { prefix: deleted, inner: new InnerPrefixes(types.prefixes, deleted) };
    return { types, plan: await readPlan(client, input, scope) };
  };
  const state = await read().catch((error: unknown) => {
    if (error instanceof ProaError && !request.delete && allowsUncomparedRun(error)) return error;
    throw error;
  });
  if (request.dryRun) await showDryRun(input, state instanceof ProaError ? state : state.plan, request, context);
  if (state instanceof ProaError) return noteOmittedNames(opened, noDeletions, context);
  const { types, plan } = state;
  // Without --delete, an import also sends the pairs that change nothing.
  await types.check(request.delete ? plan.writes : input.pairs, plan.extra);
  const deletions = { prefix: prefixBytes(deletePrefix ?? "", "import"), keys: plan.extra.map(({ key }) => key) };
  const allowsShrink = request.allowShrink || input.pairs.every(isSkipped);
  const refusal =
    omissionRefusal(opened, deletions) ??
    (await blankRefusalIn(client, input.pairs, request)) ??
    (allowsShrink ? null : shrinkRefusal({ stored: plan.storedCount, deleted: plan.extra.length })) ??
    unwritableRefusal(plan.outdated) ??
    (request.delete
      ? await deployedKeysRefusal(client, deletions.prefix, { plan, types })
      : await staleInputRefusal(client, { plan, types }));
  if (refusal !== null) throw refusalError("import", refusal, plan.revision);
  noteOmittedNames(opened, deletions, context);
  if (!request.dryRun) await synchronize(client, { ...request, ...input, plan, types }, writes, context);
}

interface Reviewed {
  readonly plan: Plan;
  readonly types: ImportTypes;
}

/** Under a deployed prefix, --delete changes nothing that an apply would refuse to change. */
async function deployedKeysRefusal(client: Client, prefix: Uint8Array, { plan, types: { prefixes } }: Reviewed) {
  const { revision } = plan;
  const inner = new InnerPrefixes(prefixes, prefix);
  const intrusion = intrusionRefusal(inner.intrusionsOf(plan.changes.filter(({ after }) => after !== null)));
  if (intrusion !== null) return intrusion;
  const stored = new Map(plan.stored.flatMap((one) => (one.lease === 0 ? [[keyText(one.key), one.modRevision]] : [])));
  const changes = plan.changes
    .filter(({ key }) => prefixes.some((one) => isPrefixOf(one.prefix, key)))
    .map(({ key }) => ({ key, modRevision: stored.get(keyText(key)) ?? 0 }));
  const refusal = hotfixRefusal(await hotfixesIn(client, { prefix, outer: inner.outer, changes }, { revision }));
  const hint = `add the changes that should stay to the input, or use kv apply with --if-rev ${revision} to overwrite hotfixes`;
  return refusal && { ...refusal, hint };
}

/**
 * Without --delete, an import writes as `put` does. It only refuses to replace a hotfix by the value of the deployment in effect,
 * because such an input is older than the hotfix.
 */
async function staleInputRefusal(client: Client, { plan, types: { prefixes } }: Reviewed) {
  const replaced = plan.changes.flatMap(({ key, before, after }) => {
    const owner = ownerOf(prefixes, key);
    const deployment = owner && numbered(owner, numberAt(owner));
    return deployment && before?.lease === 0 && after ? { key, after, revision: deployment.revision } : [];
  });
  const stale = await inBatches(replaced, async ({ key, after, revision }) => {
    const deployed = await client.get(key, { revision }).catch(nullIfCompacted);
    return deployed !== null && Buffer.compare(deployed.value, after.value) === 0 ? { key } : null;
  });
  const hotfixes = await withHotfix(client, stale, { revision: plan.revision });
  const refusal = hotfixRefusal(hotfixes.map(({ item }) => item));
  return refusal && { ...refusal, hint: "remove these keys from the input; to take a hotfix back, use kv put" };
}

/** The same for one batch of a streamed input. An import needs no read permission, so unreadable keys pass. */
async function batchRefusal(client: Client, items: readonly Pair[], types: ImportTypes) {
  const pairs = items.filter(({ command }) => ownerOf(types.prefixes, command.key) !== null);
  if (pairs.length === 0) return null;
  try {
    return await staleInputRefusal(client, { plan: await readPlan(client, { pairs }, null), types });
  } catch (error) {
    if (error instanceof ProaError && error.code === "FORBIDDEN") return null;
    throw error;
  }
}

/** Before keys are deleted. Throws USAGE. */
function requireComplete(opened: Source, { pairs }: ImportInput, request: ImportRequest): void {
  if (opened.partial) {
    const { line, reason } = opened.partial;
    const hint = "dump all keys with their values, or import without --delete";
    throw badLine(line, `--delete needs the complete input, but ${reason}`, hint);
  }
  if (pairs.every(isSkipped) && !request.allowEmptyInput) {
    const hint = "add --allow-empty-input if that is intended";
    throw usageError("kv import", "the input is empty, so --delete would delete the whole prefix", hint);
  }
}

/** How many keys a dry run lists in `first`. */
const shownMax = 10;

/** `plan` is an error if the store cannot be read. */
async function showDryRun(
  { pairs, form }: ImportInput,
  plan: Plan | ProaError,
  { values }: ImportRequest,
  context: Context,
): Promise<void> {
  const { output } = context;
  const first = pairs.slice(0, shownMax).map(({ command }) => command.key);
  const writes = plan instanceof ProaError ? pairs : plan.writes;
  const dropped = countDropped(writes);
  const fields = {
    dry_run: true,
    from: form,
    keys: pairs.length,
    locks: dropped.lock || undefined,
    leased: dropped.leased_key || undefined,
    first: first.map((key) => jsonBytes("key", key)),
  };
  const title = `would import ${pairs.length - dropped.lock - dropped.leased_key} keys from ${form}`;
  noteDropped(dropped, true, context);
  warnOfLargeValues(writes, context);
  if (plan instanceof ProaError) {
    const lines = [title, ...first.map(escapeBytes), ...(pairs.length > shownMax ? ["…"] : [])];
    output.result({ ...fields, compared: false }, () => `${lines.join("\n")}\n`);
    return output.note(`warning: not compared with the store: ${plan.message}`);
  }
  if (output.mode === "table") out(`${title}\n`);
  const { printChanges } = await import("./changes.ts");
  await printChanges(plan.changes, { output, fields: { ...fields, compared: true }, keysOnly: !values });
}

/** A file can be checked while no cluster is available, and an import needs no read permission. */
function allowsUncomparedRun({ code, exit }: ProaError): boolean {
  return exit === exitOfCode.UNREACHABLE || code === "FORBIDDEN";
}

/** Makes the prefix equal to the input. Writes only the differences, and deletes last unless a key is in their way. Keeps a key that has changed meanwhile. */
async function synchronize(
  client: Client,
  request: ImportRequest & ImportInput & { readonly plan: Plan; readonly types: ImportTypes },
  writes: ImportWrites,
  context: Context,
): Promise<void> {
  const { pairs, form, plan, types, prefix = "" } = request;
  const deleted: Uint8Array[] = [];
  const kept: Uint8Array[] = [];
  const remove = async (items: readonly KeyValue[]): Promise<void> => {
    const additions = items.map((after) => ({ key: after.key, before: null, after }));
    for await (const { key, outcome } of revertInBatches(revertStoreOf(client, {}, {}, writes.sent), additions))
      (outcome === "conflict" ? kept : deleted).push(key);
  };
  const obstacles = new Set(types.obstacles(plan.writes, plan.extra));
  await remove([...obstacles]);
  const progress = await run({ form, titleLines: 0, pairs: () => batchesOf(plan.writes) }, request, writes, context);
  await remove(plan.extra.filter((item) => !obstacles.has(item)));
  progress.revision = await client.revision();
  report({ ...progress, skipped: pairs.length - progress.imported, deleted: deleted.length }, context);
  if (plan.changes.length > 0) printUndo({ prefix }, { from: plan.revision, until: progress.revision }, context);
  if (kept.length > 0) throw keptKeysError(kept);
  rejectOutdated(progress);
}

function rejectOutdated({ outdated }: Progress): void {
  const refusal = unwritableRefusal(outdated);
  if (refusal === null) return;
  throw new ProaError("PRECONDITION_FAILED", `The import is incomplete: ${refusal.problem}`, { applied: "yes" });
}

function keptKeysError(kept: readonly Uint8Array[]): ProaError {
  const message = `Keys that changed during the import were not deleted: ${kept.map(escapeBytes).join(", ")}`;
  return new ProaError("PRECONDITION_FAILED", message, { applied: "yes" });
}

/** All values of a batch are in memory at once. Bytes. */
const batchBytesMax = 4 * 1024 * 1024;

function* batchesOf(pairs: readonly Pair[], pairsMax = Infinity): Iterable<readonly Pair[]> {
  let start = 0;
  let bytes = 0;
  for (const [at, { command }] of pairs.entries()) {
    if ((bytes += command.value.length) < batchBytesMax && at + 1 - start < pairsMax) continue;
    yield pairs.slice(start, at + 1);
    [start, bytes] = [at + 1, 0];
  }
  yield pairs.slice(start);
}

async function run(source: Source, request: ImportRequest, writes: ImportWrites, context: Context): Promise<Progress> {
  noteSkippedLines(source, context);
  const progress: Progress = { imported: 0, skipped: 0, dropped: countDropped([]), revision: null, outdated: [] };
  const repeated = new RepeatedKeys();
  using client = libraryClient(context);
  let types: ImportTypes | undefined;
  for await (const pairs of source.pairs()) {
    repeated.add(pairs);
    reject(request.delete ? null : await blankRefusalIn(client, pairs, request));
    const parts = [...splitAtDuplicates(pairs)].map((part) => part.map((pair) => itemOf(pair, request)));
    if (!request.delete && pairs.length > 0) {
      await (types ??= await ImportTypes.read(client, request.prefix)).check(parts.flat());
      reject(await batchRefusal(client, parts.flat(), types));
    }
    for (const part of parts) {
      for (const items of runsOf(part)) warnOfLargeValues(await write(client, items, writes, progress), context);
    }
  }
  if (repeated.note !== null && !request.ifAbsent) context.output.note(repeated.note);
  return progress;
}

function reject(refusal: (Pick<Refusal, "reason" | "problem"> & { readonly hint: Hint }) | null): void {
  if (refusal === null) return;
  const { problem, hint, reason } = refusal;
  throw new ProaError("PRECONDITION_FAILED", `Cannot import: ${problem}`, { hint, reason, applied: "no" });
}

/** Reads the stored values of the blank pairs. An import needs no read permission, so an unreadable key passes. */
async function blankRefusalIn(client: Client, pairs: readonly Pair[], { ifAbsent }: ImportRequest) {
  if (ifAbsent || !pairs.some(({ isBlank }) => isBlank === true)) return null;
  const last = new Map(pairs.map((pair) => [keyText(pair.command.key), pair]));
  const blanks = [...last.values()].filter((pair) => pair.isBlank === true && !isSkipped(pair));
  const keys: Uint8Array[] = [];
  for (const batch of batchesOf(blanks, concurrentGetsMax)) {
    const gets = batch.map(({ command }) =>
      client.get(command.key).catch((error: unknown) => {
        if (error instanceof ProaError && error.code === "FORBIDDEN") return null;
        throw error;
      }),
    );
    for (const [at, stored] of (await Promise.all(gets)).entries())
      if (stored?.value.length && Buffer.compare(stored.value, batch[at]?.command.value ?? stored.value) !== 0)
        keys.push(stored.key);
  }
  return blankRefusal(keys);
}

function report(
  { imported, skipped, deleted, dropped, revision }: Progress & { readonly deleted?: number },
  context: Context,
): void {
  const text =
    `imported ${imported} keys` +
    (skipped === 0 ? "" : `, skipped ${skipped}`) +
    (deleted === undefined ? "" : `, deleted ${deleted}`);
  const at = revision === null ? {} : { revision };
  context.output.confirmation(
    {
      imported,
      skipped,
      deleted,
      unleased: dropped.lease || undefined,
      locks: dropped.lock || undefined,
      leased: dropped.leased_key || undefined,
      ...at,
    },
    revision === null ? text : `${text} rev=${revision}`,
  );
  noteDropped(dropped, false, context);
}

/** Returns the items that it has written. */
async function write(client: Client, run: readonly Item[], writes: ImportWrites, progress: Progress): Promise<Item[]> {
  const keys = run.map(({ command }) => command.key);
  const stored = await leasedVersions(client, keys);
  const changes = run.flatMap((item, at) => overStored(item, stored[at]) ?? []);
  const items = changes.filter((item) => !isSkipped(item));
  const results = await writes.all(items.map(({ operation }) => writes.put(client, operation)));
  for (const { revision } of results) progress.revision = Math.max(progress.revision ?? 0, revision);
  const written = items.filter((_, at) => results[at]?.status === "ok");
  countDropped([...changes.filter(isSkipped), ...written], progress.dropped);
  const failed = items.filter(({ command }, at) => results[at]?.status !== "ok" && (command.ifRevision ?? 0) > 0);
  for (const { command } of failed) {
    // A repeated import finds the values that it has written.
    const current = await client.get(command.key).catch(nullIfFailed);
    if (current === null || Buffer.compare(current.value, command.value) !== 0)
      progress.outdated.push({ key: command.key, reason: "if_rev" });
  }
  progress.imported += written.length;
  progress.skipped += run.length - written.length;
  return written;
}

/** Each put of an import is a revision of its own. */
function warnOfLargeValues(pairs: readonly Pair[], context: Context): void {
  for (const { command } of pairs) warnOfLargeRevision(eventBytesOf(command.key, command.value.length), context);
}

interface Plan {
  /** The revision at which the store was read. */
  readonly revision: number;
  /** The pairs that change something, and the skipped pairs, which are only counted. */
  readonly writes: readonly Pair[];
  /** Keys under the prefix that the input does not have. */
  readonly extra: readonly KeyValue[];
  /** The stored versions of the keys that differ. */
  readonly stored: readonly KeyValue[];
  /** The number of stored keys that the input can change or delete. */
  readonly storedCount: number;
  /** The keys whose `if_rev` does not hold. */
  readonly outdated: readonly SkippedKey[];
  /** All differences, in key order. */
  readonly changes: readonly Change[];
}

const concurrentGetsMax = 500;

/** `scope` has the prefix whose other keys are to be deleted; null for none. Without `spool`, the stored values stay in memory. */
async function readPlan(
  client: Client,
  { pairs, spool }: Pick<ImportInput, "pairs"> & Partial<Pick<ImportInput, "spool">>,
  scope: { readonly prefix: Uint8Array; readonly inner: InnerPrefixes } | null,
): Promise<Plan> {
  const revision = await client.revision();
  const wanted = pairs.filter((pair) => !isSkipped(pair));
  const kept = pairs.filter(isSkipped).map(({ command }) => command.key);
  const planner = new Planner("import", { puts: wanted.map(({ command }) => command), kept });
  const outdated: SkippedKey[] = [];
  let storedCount = 0;
  const decisions = new Map<string, KeyDecision>();
  const extra: KeyValue[] = [];
  const add = (decision: KeyDecision): void => {
    const { key, fate, stored, put, differs, failedCondition } = decision;
    if (fate === "deleted" && scope?.inner.has(key) === true) return;
    if (failedCondition === "if_rev") outdated.push({ key, reason: failedCondition });
    if (stored !== null && fate !== "skipped" && fate !== "leased") storedCount++;
    if (stored !== null && fate === "deleted") extra.push(spool?.keep(stored) ?? stored);
    // The entry of a lock is counted even if it has the wanted value.
    else if (put !== null && (differs || stored?.lease !== 0))
      decisions.set(keyText(key), { ...decision, stored: stored && (spool?.keep(stored) ?? stored) });
  };
  const items =
    scope === null ? storedKeysOf(client, wanted, revision) : client.scan({ prefix: scope.prefix }, { revision });
  for await (const item of items) add(planner.decideStored(item));
  for (const decision of planner.decideMissing()) add(decision);
  const writes = [...pairs.filter(isSkipped), ...decidedPairs(wanted, decisions)];
  const written = writes.filter((pair) => !isSkipped(pair)).map(({ command }) => command);
  const changes = [
    ...written.map((after) => ({ key: after.key, before: decisions.get(keyText(after.key))?.stored ?? null, after })),
    ...extra.map((item) => ({ key: item.key, before: item, after: null })),
  ];
  return {
    revision,
    writes,
    extra,
    stored: changes.flatMap(({ before }) => before ?? []),
    storedCount,
    outdated,
    changes: changes.sort((a, b) => Buffer.compare(a.key, b.key)),
  };
}

/** Those keys of `pairs` that exist, each once. */
async function* storedKeysOf(client: Client, pairs: readonly Pair[], revision: number): AsyncGenerator<KeyValue> {
  const distinct = new Map(pairs.map((pair) => [keyText(pair.command.key), pair]));
  for (const batch of batchesOf([...distinct.values()], concurrentGetsMax)) {
    const gets = batch.map(({ command }) => client.get(command.key, { revision }));
    for (const item of await Promise.all(gets)) if (item !== null) yield item;
  }
}

/** The pairs whose puts the planner has chosen, in the order in which the input first names their keys. */
function decidedPairs(pairs: readonly Pair[], decisions: ReadonlyMap<string, KeyDecision>): readonly Pair[] {
  const chosen = new Map<string, Pair | null>();
  for (const pair of pairs) {
    const name = keyText(pair.command.key);
    const decision = decisions.get(name);
    if (decision?.put === pair.command) chosen.set(name, overStored(pair, decision.stored));
    else if (decision !== undefined && !chosen.has(name)) chosen.set(name, null);
  }
  return [...chosen.values()].filter((pair) => pair !== null);
}
