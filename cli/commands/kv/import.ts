/** Implements `proa kv import` for files and directories. */
import type { ImportFormat, Source } from "../../import/formats.ts";
import type { Context } from "../../context.ts";
import { rejectEmptyPrefix, rejectUnseparatedPrefix } from "../../input/prefix_checks.ts";
import { escapeBytes, escapeText } from "../../output/escape.ts";
import { out } from "../../output/output.ts";
import { usageError } from "../../parser/usage_error.ts";
import { printUndo } from "./undo.ts";
import { badLine, type Pair } from "../../import/pair.ts";
import { splitAtDuplicates, RepeatedKeys } from "../../import/repeated_keys.ts";
import { libraryClient } from "../../client/library.ts";
import type { Client } from "../../../src/client/client.ts";
import { jsonBytes } from "../../../src/lib/key_text.ts";
import { runsOf } from "../../../src/client/rpc/runs.ts";
import { exitOfCode, ProaError } from "../../../src/lib/errors.ts";
import { keyText } from "../../../src/wire/mod.ts";
import { revertInBatches } from "../../../src/client/keys/revert.ts";
import { revertStoreOf } from "../../../src/client/keys/revert_store.ts";
import {
  dropFormerEntries,
  leasedVersions,
  mayBeLockEntry,
  overStored,
  keysEndingInLease,
  warnOfLeaseIds,
  warnOfLockEntry,
} from "./import_leases.ts";
import {
  type ImportInput,
  type Item,
  itemOf,
  noteSkippedLines,
  openSource,
  prefixBytes,
  readAll,
  requireChosenNesting,
  underPrefix,
} from "./import_source.ts";
import type { ImportWrites } from "./import_writes.ts";
import { eventBytesOf, warnOfLargeRevision } from "./large_revision.ts";
import { noDeletions, reportOmittedNames } from "./omitted_names.ts";
import type { Change } from "./changes.ts";
import type { RequestOf } from "../index.ts";
import type { WithPrefix } from "../../parser/key_prefix.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";
import { type KeyDecision, Planner } from "../../../src/client/apply/planner.ts";

export type ImportRequest = WithPrefix<RequestOf<"kv import">>;

/** The progress of an import. */
interface Progress {
  imported: number;
  skipped: number;
  /** Keys that were written without their lease or flags, and keys of locks, which were skipped. */
  readonly dropped: Record<NonNullable<Pair["dropped"]>, number>;
  revision: number | null;
  readonly endingInLease: string[];
  /** The first written key that may be the entry of a lock. */
  suspect?: Uint8Array | undefined;
}

export async function importFile(request: ImportRequest, writes: ImportWrites, context: Context): Promise<void> {
  const { prefix } = request;
  if (request.delete && prefix === undefined)
    throw usageError(
      "kv import",
      "--delete needs --prefix",
      "name the keys that the input replaces, as in --prefix app/",
    );
  rejectEmptyPrefix("kv import", prefix, request);
  rejectUnseparatedPrefix("kv import", prefix, request);
  const opened = await openSource(request, "import");
  const source = prefix === undefined ? opened : underPrefix(opened, prefixBytes(prefix, "import"));
  if (!request.delete || prefix === undefined) {
    await importSource(source, request, writes, context);
    reportOmittedNames(opened, noDeletions, context);
  } else {
    using spool = new (await import("./value_spool.ts")).ValueSpool(context.runtime);
    const input = await readAll(source, request, context, spool);
    if (opened.partial) {
      const { line, reason } = opened.partial;
      const hint = "dump all keys with their values, or import without --delete";
      throw badLine(line, `--delete needs the complete input, but ${reason}`, hint);
    }
    requireChosenNesting(opened, request, "import");
    if (input.pairs.length === 0 && !request.allowEmptyInput)
      throw usageError(
        "kv import",
        "the input is empty, so --delete would delete the whole prefix",
        "add --allow-empty-input if that is intended",
      );
    const { deleted, kept } = request.dryRun
      ? { deleted: await showDryRun({ ...input, deletePrefix: prefix }, context), kept: [] }
      : await synchronize({ ...request, ...input, prefix }, writes, context);
    const deletions = { prefix: prefixBytes(prefix, "import"), keys: deleted, dryRun: request.dryRun };
    reportOmittedNames(opened, deletions, context);
    if (kept.length > 0) throw keptKeysError(kept);
  }
  if (opened.partial) context.output.note(`warning: line ${opened.partial.line}: ${opened.partial.reason}`);
  for (const note of opened.notes ?? []) context.output.note(escapeText(note));
  if (opened.hasNested === true && request.from === undefined)
    context.output.note("each nested object is one JSON value; --flatten makes a key of each nested value");
}

/** Writes the keys of `source` as they are read, or shows what that would change. */
export async function importSource(
  source: Source,
  request: ImportRequest,
  writes: ImportWrites,
  context: Context,
): Promise<void> {
  if (!request.dryRun) return report(await run(source, request, writes, context), context);
  using spool = new (await import("./value_spool.ts")).ValueSpool(context.runtime);
  await showDryRun({ ...(await readAll(source, request, context, spool)), deletePrefix: null }, context);
}

/** How many keys a dry run lists in `first`. */
const shownMax = 10;

/** Returns the keys that the import would delete. */
async function showDryRun(
  { pairs, form, spool, deletePrefix }: ImportInput & { readonly deletePrefix: string | null },
  context: Context,
): Promise<readonly Uint8Array[]> {
  const { output } = context;
  const first = pairs.slice(0, shownMax).map(({ command }) => command.key);
  using client = libraryClient(context);
  const plan = await readPlan(client, { pairs, form, spool }, deletePrefix).catch((error: unknown) => {
    if (error instanceof ProaError && deletePrefix === null && allowsUncomparedRun(error)) return error;
    throw error;
  });
  const writes = plan instanceof ProaError ? pairs : plan.writes;
  const locks = writes.filter(({ dropped }) => dropped === "lock").length;
  const fields = {
    dry_run: true,
    from: form,
    keys: pairs.length,
    locks: locks || undefined,
    first: first.map((key) => jsonBytes("key", key)),
  };
  const title = `would import ${pairs.length - locks} keys from ${form}`;
  if (locks > 0) output.note(`would skip ${locks} keys of locks`);
  warnOfLeaseIds(keysEndingInLease(writes), context);
  warnOfLargeValues(writes, context);
  if (plan instanceof ProaError) {
    const lines = [title, ...first.map(escapeBytes), ...(pairs.length > shownMax ? ["…"] : [])];
    output.result({ ...fields, compared: false }, () => `${lines.join("\n")}\n`);
    output.note(`warning: not compared with the store: ${plan.message}`);
    return [];
  }
  if (output.mode === "table") out(`${title}\n`);
  await (await import("./changes.ts")).printChanges(plan.changes, { output, fields: { ...fields, compared: true } });
  return plan.extra.map(({ key }) => key);
}

/** A file can be checked while no cluster is available, and an import needs no read permission. */
function allowsUncomparedRun({ code, exit }: ProaError): boolean {
  return exit === exitOfCode.UNREACHABLE || code === "FORBIDDEN";
}

/** Makes the prefix equal to the input. Writes only the differences, and deletes last. Keeps a key that has changed meanwhile. */
async function synchronize(
  request: ImportRequest & ImportInput & { readonly prefix: string },
  writes: ImportWrites,
  context: Context,
): Promise<Readonly<Record<"deleted" | "kept", readonly Uint8Array[]>>> {
  const { pairs, form, prefix } = request;
  using client = libraryClient(context);
  const plan = await readPlan(client, request, prefix);
  const progress = await run({ form, titleLines: 0, pairs: () => batchesOf(plan.writes) }, request, writes, context);
  const deleted: Uint8Array[] = [];
  const kept: Uint8Array[] = [];
  const additions = plan.extra.map((after) => ({ key: after.key, before: null, after }));
  for await (const { key, outcome } of revertInBatches(revertStoreOf(client, {}, {}, writes.sent), additions))
    (outcome === "conflict" ? kept : deleted).push(key);
  progress.revision = await client.revision();
  report({ ...progress, skipped: pairs.length - progress.imported, deleted: deleted.length }, context);
  const isUnrestricted = prefix === "" && plan.extra.length > 0;
  if (plan.changes.length > 0)
    printUndo({ prefix }, { from: plan.revision, until: progress.revision, isUnrestricted }, context);
  return { deleted, kept };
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
  const progress: Progress = {
    imported: 0,
    skipped: 0,
    dropped: { lease: 0, flags: 0, lock: 0 },
    revision: null,
    endingInLease: [],
  };
  const repeated = new RepeatedKeys();
  using client = libraryClient(context);
  for await (const pairs of source.pairs()) {
    repeated.add(pairs);
    for (const part of splitAtDuplicates(pairs)) {
      for (const items of runsOf(part.map((pair) => itemOf(pair, request))))
        warnOfLargeValues(await write(client, items, source.form, writes, progress), context);
    }
  }
  if (repeated.note !== null && !request.ifAbsent) context.output.note(repeated.note);
  return progress;
}

function report(
  { imported, skipped, deleted, dropped, revision, suspect, endingInLease }: Progress & { readonly deleted?: number },
  context: Context,
): void {
  const text =
    `imported ${imported} keys` +
    (skipped === 0 ? "" : `, skipped ${skipped}`) +
    (deleted === undefined ? "" : `, deleted ${deleted}`);
  const at = revision === null ? {} : { revision };
  context.output.confirmation(
    { imported, skipped, deleted, unleased: dropped.lease || undefined, locks: dropped.lock || undefined, ...at },
    revision === null ? text : `${text} rev=${revision}`,
  );
  warnOfLockEntry(suspect);
  warnOfLeaseIds(endingInLease, context);
  if (dropped.lock > 0) context.output.note(`skipped ${dropped.lock} keys of locks`);
  if (dropped.lease > 0) context.output.note(`${dropped.lease} keys had a lease, and were imported without it`);
  if (dropped.flags > 0) context.output.note(`${dropped.flags} keys had flags, which proa does not keep`);
}

/** Returns the items that it has written. */
async function write(
  client: Client,
  run: readonly Item[],
  form: ImportFormat,
  writes: ImportWrites,
  progress: Progress,
): Promise<Item[]> {
  const keys = run.map(({ command }) => command.key);
  const stored = await leasedVersions(client, keys);
  const known = await dropFormerEntries(client, run, form);
  const changes = known.flatMap((item, at) => overStored(item, stored[at]) ?? []);
  const items = changes.filter(({ dropped }) => dropped !== "lock");
  progress.dropped.lock += changes.length - items.length;
  const results = await writes.all(items.map(({ operation }) => writes.put(client, operation)));
  for (const { revision } of results) progress.revision = Math.max(progress.revision ?? 0, revision);
  const written = items.filter((_, at) => results[at]?.status === "ok");
  for (const { dropped } of written) if (dropped !== null) progress.dropped[dropped]++;
  for (const key of keysEndingInLease(written)) progress.endingInLease.push(key);
  progress.suspect ??= written.find((item) => mayBeLockEntry(item, form))?.command.key;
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
  /** The pairs that change something, and the keys of locks, which are only counted. */
  readonly writes: readonly Pair[];
  /** Keys under the prefix that the input does not have. */
  readonly extra: readonly KeyValue[];
  /** All differences, in key order. */
  readonly changes: readonly Change[];
}

const concurrentGetsMax = 500;

/** `deletePrefix`: the prefix whose other keys are to be deleted; null for none. */
async function readPlan(
  client: Client,
  { pairs, form, spool }: ImportInput,
  deletePrefix: string | null,
): Promise<Plan> {
  const revision = await client.revision();
  const planner = new Planner("import", { puts: pairs.map(({ command }) => command) });
  const decisions = new Map<string, KeyDecision>();
  const extra: KeyValue[] = [];
  const add = (decision: KeyDecision): void => {
    const { key, fate, stored, put, differs } = decision;
    if (stored !== null && fate === "deleted") extra.push(spool.keep(stored));
    // The entry of a lock is counted even if it has the wanted value.
    else if (put !== null && (differs || stored?.lease !== 0))
      decisions.set(keyText(key), { ...decision, stored: stored && spool.keep(stored) });
  };
  const items =
    deletePrefix === null ? storedKeysOf(client, pairs, revision) : client.scan({ prefix: deletePrefix }, { revision });
  for await (const item of items) add(planner.decideStored(item));
  for (const decision of planner.decideMissing()) add(decision);
  const writes: Pair[] = [];
  for (const batch of batchesOf(decidedPairs(pairs, decisions), concurrentGetsMax))
    for (const pair of await dropFormerEntries(client, batch, form)) writes.push(pair);
  const written = writes.filter(({ dropped }) => dropped !== "lock").map(({ command }) => command);
  const changes = [
    ...written.map((after) => ({ key: after.key, before: decisions.get(keyText(after.key))?.stored ?? null, after })),
    ...extra.map((item) => ({ key: item.key, before: item, after: null })),
  ];
  return { revision, writes, extra, changes: changes.sort((a, b) => Buffer.compare(a.key, b.key)) };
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
