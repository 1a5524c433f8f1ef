/** Implements `proa kv diff` and `proa kv revert`. */
import { libraryClient } from "../../client/library.ts";
import type { Context } from "../../context.ts";
import { parseKey } from "../../input/key_encoding.ts";
import { escapeBytes } from "../../output/escape.ts";
import { localTimeText } from "../../output/local_time.ts";
import { err } from "../../output/output.ts";
import { flagOrNegation } from "../../parser/negation.ts";
import { usageError } from "../../parser/usage_error.ts";
import { type Change, printChanges } from "./changes.ts";
import { kvCommand, messageOption } from "./hints.ts";
import { eventBytesOf, warnOfLargeRevision } from "./large_revision.ts";
import { rangeFromOptions, rejectWideRange } from "./range.ts";
import { diffDeployments, meansDeployment, revertDeployment } from "./revert_deployment.ts";
import { newLeaseHint, reportObstacles, skipReasons } from "./revert_obstacles.ts";
import { chosenRevision } from "./revision_at.ts";
import { confirmEveryKey, printUndo } from "./undo.ts";
import { keyOrPrefix, type WithPrefix } from "../../parser/key_prefix.ts";
import type { RequestOf } from "../index.ts";
import type { Client } from "../../../src/client/client.ts";
import { jsonBytes } from "../../../src/lib/text/key_text.ts";
import { differences } from "../../../src/client/keys/differences.ts";
import {
  type ExpectedResult,
  expectedResults,
  fitsOneRevision,
  isObstacle,
  isWritten,
  obstaclesIn,
  planAtomicRevert,
  revert,
  revertAtomically,
  revertBytesOf,
  type RevertObstacle,
  type RevertResult,
} from "../../../src/client/keys/revert.ts";
import { revertStoreOf } from "../../../src/client/keys/revert_store.ts";
import { UnknownOutcomeError } from "../../../src/client/outcomes.ts";
import { SentWrites } from "../../../src/client/sent_writes.ts";
import { ProaError, type SuggestedCommand, nullIfFailed, proa } from "../../../src/lib/errors.ts";
import { successor } from "../../../src/lib/bytes/key_order.ts";
import { deployedRevisions } from "../../../src/client/last_write.ts";

/** The options that both commands have, and those that only a revert has. */
type SpanRequest = Omit<WithPrefix<RequestOf<"kv diff">>, "keysOnly" | "exitCode" | "deployment"> &
  Partial<Pick<RequestOf<"kv revert">, "dryRun" | "noAtomic" | "ignoreMissing" | "message" | "asDeployment">>;

/** A key that a revert leaves in another state than the old one. */
interface SkippedKey {
  readonly key: Uint8Array;
  readonly outcome: keyof typeof skipReasons;
}

/** The revision of a space before its first write. */
const emptyRevision = 1;

const compactedHint = ["compacted values remain only in backups; ", proa`cluster set`, " shows the retention settings"];

export async function diff(typed: RequestOf<"kv diff">, context: Context): Promise<void> {
  const request = keyOrPrefix(typed, "diff");
  if (meansDeployment(request)) return diffDeployments(request, context);
  using client = libraryClient(context);
  const { selection, ...span } = await spanOf(client, request, "diff", context);
  const count = await printChanges(differences(client, selection, span), {
    output: context.output,
    fields: span,
    keysOnly: request.keysOnly,
  });
  if (request.exitCode && count > 0)
    throw new ProaError("CHECK_FAILED", `${count} keys differ from revision ${span.from}`);
}

export async function revertKeys(typed: RequestOf<"kv revert">, context: Context): Promise<void> {
  const request = keyOrPrefix(typed, "revert");
  const { output } = context;
  const isAtomic = flagOrNegation(request, "atomic", "kv revert") ?? true;
  if (request.values && !request.dryRun) throw usageError("kv revert", "--values needs --dry-run");
  rejectWideRange(request, "revert");
  if (meansDeployment(request)) return revertDeployment(request, context);
  if (request.noFailOnHotfix) throw usageError("kv revert", "--no-fail-on-hotfix applies only to a deployment");
  using client = libraryClient(context);
  const { selection, ...span } = await spanOf(client, request, "revert", context);
  if (span.from_time !== undefined && span.from === emptyRevision)
    throw await beforeFirstWriteError(client, span.from_time, request);
  if ((span.from_time ?? span.until_time) !== undefined) {
    const end = request.until === undefined ? "" : `, for the changes up to ${pointText(span.until, span.until_time)}`;
    output.note(`${request.dryRun ? "would revert" : "reverting"} to ${pointText(span.from, span.from_time)}${end}`);
  }
  const annotation = {
    message: request.message,
    deployedRevision: request.asDeployment ? span.from : undefined,
    atomic: isAtomic ? { selection, ...span } : undefined,
  };
  // A dry run and a revert without changes must fail too.
  const sent = new SentWrites();
  const store = revertStoreOf(client, {}, annotation, sent);
  const changes = differences(client, selection, span, { leases: true });
  const refusalOf = (obstacles: readonly RevertObstacle[]): Promise<ProaError> =>
    reportObstacles(obstacles, { client, request, selection, span, writeOptions: writeOptions(request) }, output);
  const spanOptions = ["--rev", span.from, "--until", span.until, ...writeOptions(request)];
  const withSizeHint = (error: unknown): never => {
    if (!(error instanceof ProaError) || error.code !== "TOO_LARGE") throw error;
    const inParts = kvCommand("revert", request, [...spanOptions, "--no-atomic"]);
    throw error.with({ hint: ["nothing was changed; to revert in several revisions: ", inParts] });
  };
  if (request.dryRun) {
    const plan = isAtomic ? await planAtomicRevert(store, changes).catch(withSizeHint) : null;
    const obstacles = obstaclesIn(plan ?? []);
    if (obstacles.length > 0) throw await refusalOf(obstacles);
    return await printPlan(plan ?? expectedResults(store, changes), { request, span }, context);
  }
  const isEverything = selection.start.length === 0 && !("end" in selection) && request.until === undefined;
  if (isEverything && !request.yes) await confirmEveryKey("Revert every key", context);
  const repeat = kvCommand("revert", request, spanOptions);
  const atomic = !isAtomic
    ? null
    : await revertAtomically(store, changes).catch((error: unknown) => {
        if (!(error instanceof UnknownOutcomeError)) return withSizeHint(error);
        throw error.with({ hint: ["either all keys were reverted or none; it is safe to repeat: ", repeat] });
      });
  if (atomic?.ok === false) throw await refusalOf(atomic.obstacles);
  const results = atomic?.results ?? revert(store, changes);
  const { counts, skipped, eventBytes } = await tally(results).catch((error: unknown) => {
    if (!(error instanceof ProaError) || !sent.mayHaveEffect) throw error;
    const grant = error.code === "FORBIDDEN" && error.hint !== undefined ? [...error.hintParts, "; "] : [];
    const hint = ["some keys may be reverted already; ", ...grant, "to continue: ", repeat];
    throw error.with({ hint, applied: "unknown" });
  });
  const revisions = [...eventBytes.keys()].sort((a, b) => a - b);
  const [first] = revisions;
  const revision = revisions.at(-1) ?? (await client.revision());
  warnOfLargeRevision(
    [...eventBytes.values()].reduce((largest, bytes) => Math.max(largest, bytes), 0),
    context,
  );
  const listed = skipped.map(skippedJson);
  output.confirmation(
    { ...span, ...counts, skipped: listed, revision, revisions: revisions.length > 1 ? revisions.length : undefined },
    `restored ${counts.restored} keys, deleted ${counts.deleted} rev=${revision}`,
  );
  if (first !== undefined) printUndo(request, { from: first - 1, until: revision }, context);
  const outcome = { hasReverted: first !== undefined || counts.unchanged > 0, hasWritten: first !== undefined };
  reportSkipped(skipped, { request, from: span.from, ...outcome }, context);
}

/** `eventBytes` has the size of the watch events of each revision that the revert has made. */
async function tally(results: AsyncIterable<RevertResult> | Iterable<RevertResult>) {
  const counts = { restored: 0, deleted: 0, unchanged: 0 };
  const skipped: SkippedKey[] = [];
  const eventBytes = new Map<number, number>();
  for await (const { key, outcome, write } of results) {
    if (write !== undefined)
      eventBytes.set(write.revision, (eventBytes.get(write.revision) ?? 0) + eventBytesOf(key, write.valueBytes));
    if (isWritten(outcome) || outcome === "unchanged") counts[outcome]++;
    else skipped.push({ key, outcome });
  }
  return { counts, skipped, eventBytes };
}

/** Prints the changes of a dry run, and then warns and fails as the revert would. */
async function printPlan(
  plan: AsyncIterable<ExpectedResult> | Iterable<ExpectedResult>,
  {
    request,
    span,
  }: { readonly request: SpanRequest & { readonly values: boolean }; readonly span: { readonly from: number } },
  context: Context,
): Promise<void> {
  const size = { keys: 0, bytes: 0, eventBytes: 0 };
  const skipped: SkippedKey[] = [];
  const listed: object[] = [];
  let hasReverted = false;
  async function* writes(): AsyncGenerator<Change, void, void> {
    for await (const { key, outcome, change } of plan) {
      if (isWritten(outcome) || outcome === "unchanged") hasReverted = true;
      else {
        skipped.push({ key, outcome });
        listed.push(skippedJson({ key, outcome }));
      }
      if (!isWritten(outcome)) continue;
      const valueBytes = change.before?.value.length ?? null;
      size.keys++;
      size.bytes += revertBytesOf(key, valueBytes ?? 0);
      size.eventBytes += eventBytesOf(key, valueBytes);
      const types = change.types && { before: change.types.after, after: change.types.before };
      yield { key, before: change.after, after: change.before, types };
    }
  }
  const fields = { dry_run: true, ...span, skipped: listed };
  await printChanges(writes(), { output: context.output, fields, keysOnly: !request.values });
  if (fitsOneRevision(size)) warnOfLargeRevision(size.eventBytes, context);
  reportSkipped(skipped, { request, from: span.from, hasReverted, hasWritten: false }, context);
}

function skippedJson({ key, outcome }: SkippedKey): object {
  return { ...jsonBytes("key", key), reason: outcome };
}

/** A revert that has reached its end, or the dry run of that revert. */
interface EndedRevert {
  readonly request: SpanRequest;
  readonly from: number;
  /** Whether any key has its old state afterwards. */
  readonly hasReverted: boolean;
  readonly hasWritten: boolean;
}

/** Lists the skipped keys. Those of locks and of ended leases are a failure only if there was nothing else to revert. */
function reportSkipped(skipped: readonly SkippedKey[], ended: EndedRevert, { output }: Context): void {
  const { request, from, hasReverted, hasWritten } = ended;
  if (output.mode === "table")
    for (const { key, outcome } of skipped) err(`not reverted: ${escapeBytes(key)}: ${skipReasons[outcome]}\n`);
  if (skipped.length === 0 || (hasReverted && !skipped.some(({ outcome }) => isObstacle(outcome)))) return;
  const leased = skipped.find(({ outcome }) => outcome === "lease_expired" || outcome === "permanent");
  const subject = skipped.length === 1 ? "1 key" : `${skipped.length} keys`;
  throw new ProaError("PRECONDITION_FAILED", `${subject} cannot be reverted`, {
    hint:
      leased === undefined
        ? ["to see the remaining differences: ", kvCommand("diff", request, ["--rev", from])]
        : newLeaseHint(leased.key, from),
    applied: hasWritten ? "yes" : "no",
  });
}

/** The options that decide how a revert writes. Every suggested revert repeats them. */
function writeOptions(request: SpanRequest): readonly string[] {
  return [
    ...messageOption(request),
    ...(request.asDeployment === true ? ["--as-deployment"] : []),
    ...(request.noAtomic === true ? ["--no-atomic"] : []),
  ];
}

function pointText(revision: number, time: string | undefined): string {
  return time === undefined ? `revision ${revision}` : `${time} (revision ${revision})`;
}

/** A revert to such a time would delete every selected key, which a duration that is too long must not do. */
async function beforeFirstWriteError(client: Client, time: string, request: SpanRequest): Promise<ProaError> {
  const timeMs = await firstWriteTimeMs(client).catch(nullIfFailed); // the user may not list all keys
  const reason = timeMs === null ? "that is before the first write" : `the first write was at ${localTimeText(timeMs)}`;
  const { until, dryRun = false } = request;
  const options = [
    ...["--rev", emptyRevision],
    ...(until === undefined ? [] : ["--until", typeof until === "number" ? until : until.text]),
    ...writeOptions(request),
    ...(dryRun ? ["--dry-run"] : []),
  ];
  return new ProaError("TIME_UNKNOWN", `Cannot revert to ${time}: ${reason}`, {
    hint: [
      "give a later time; to revert to the empty state, which deletes the keys: ",
      kvCommand("revert", request, options),
    ],
  });
}

/** Null if nothing has been written. */
async function firstWriteTimeMs(client: Client): Promise<number | null> {
  const revision = emptyRevision + 1;
  const [first] = (await client.range({ prefix: "" }, { revision, limit: 1, keysOnly: true })).items;
  if (first === undefined) return null;
  const { versions } = await client.history(first.key, { below: revision + 1, limit: 1, times: true });
  return versions[0]?.timeMs ?? null;
}

/** The keys and the two revisions. Without --rev and --at, a single key is compared with its previous version. */
async function spanOf(client: Client, request: SpanRequest, subcommand: string, context: Context) {
  const key =
    request.key === undefined ? null : parseKey({ text: request.key, encoding: request.keyEncoding, verb: subcommand });
  const typed = rangeFromOptions(request, subcommand);
  const range = key === null ? typed : { start: key, end: successor(key) };
  if (range === null || (key !== null && typed !== null))
    throw usageError(`kv ${subcommand}`, "give one of a key, --prefix, or --start and --end");
  if (range.end?.length === 0) throw usageError(`kv ${subcommand}`, "--end is empty");
  // Hints never suggest a revert to a state that the user has not seen.
  const readAt = (options: readonly (string | number)[]): SuggestedCommand => kvCommand("diff", request, options);
  if (key === null && request.rev === undefined && request.at === undefined) {
    const hint = ["to see the changes of the last ten minutes: ", readAt(["--at", "10m"])];
    throw usageError(`kv ${subcommand}`, "a range needs --at or --rev", hint);
  }
  const { revision: older, time: fromTime } = await chosenRevision(request, { subcommand, readAt, range }, context);
  const end = typeof request.until === "object" ? { rev: undefined, at: request.until } : { rev: request.until };
  const { revision: newer, time: untilTime } = await chosenRevision(end, { subcommand, readAt, range }, context);
  if ((older ?? 0) > (newer ?? Infinity))
    throw usageError(`kv ${subcommand}`, `--until is older than ${request.at === undefined ? "--rev" : "--at"}`);
  const until = newer ?? (await client.revision());
  if (key !== null && (await isPrefixOnly(client, key, [older ?? until, until]))) {
    const prefix = { prefix: request.key, keyEncoding: request.keyEncoding };
    // A revert to a time before the first write is rejected, but the same revert by its revision deletes the keys.
    const start = request.at !== undefined && older === emptyRevision ? ["--at", request.at.text] : ["--rev", older];
    const span = [...start, ...(newer === undefined ? [] : ["--until", newer])];
    const command =
      request.dryRun === true
        ? kvCommand("diff", prefix, span.map(String))
        : kvCommand(subcommand, prefix, [...span.map(String), ...writeOptions(request)]);
    const hint =
      older === undefined
        ? ["add --prefix, and --at or --rev; to see the revisions and their undo: ", kvCommand("history", prefix, [])]
        : ["add --prefix: ", command];
    throw new ProaError("NOT_FOUND", `${escapeBytes(key)} is a prefix, not a key`, { hint });
  }
  const from = older ?? (await previousRevision(client, range.start, until, request));
  const selection = { start: range.start, ...(range.end !== null && { end: range.end }) };
  // Reports a compacted or future revision before anything is printed or written.
  const reads = [from, until].map((revision) => client.range(selection, { revision, limit: 1, keysOnly: true }));
  const pages = await Promise.all(reads).catch((error: unknown) => {
    if (!(error instanceof ProaError) || error.code !== "COMPACTED" || error.revision === undefined) throw error;
    if (error.reason === "other_history") throw error;
    if (older !== undefined) {
      const retained = ["; to see the changes that can be undone: ", readAt(["--rev", error.revision])];
      throw subcommand === "revert" ? error.with({ hint: [...compactedHint, ...retained] }) : error;
    }
    const problem = `the history before its latest change, at revision ${from + 1}, is compacted`;
    throw error.with({
      message: { action: `${subcommand} ${escapeBytes(range.start)}`, problem },
      hint: compactedHint,
    });
  });
  if (subcommand === "revert" && request.ignoreMissing !== true && pages.every(({ items }) => items.length === 0)) {
    const problem = `no key matches at revision ${from} or ${until} in the space ${context.globals.space ?? "default"}`;
    const hint = "add --ignore-missing to treat this as success";
    throw new ProaError("NOT_FOUND", { action: "revert", problem }, { hint });
  }
  return { selection, from, until, from_time: fromTime, until_time: untilTime };
}

/** A forgotten --prefix would otherwise report that nothing has changed. */
async function isPrefixOnly(client: Client, key: Uint8Array, revisions: readonly number[]): Promise<boolean> {
  if (key.at(-1) !== "/".charCodeAt(0) || (await client.history(key, { limit: 1 })).versions.length > 0) return false;
  for (const revision of revisions) {
    if ((await client.range({ prefix: key }, { revision, limit: 1, keysOnly: true })).items.length > 0) return true;
  }
  return false;
}

/** The revision before the latest change of a key. An apply that has only written the same value and type again is no change. */
async function previousRevision(client: Client, key: Uint8Array, until: number, request: SpanRequest): Promise<number> {
  for (let below = until + 1; ;) {
    const [latest, earlier] = (await client.history(key, { below, limit: 2 })).versions;
    if (latest === undefined) break;
    const { revision } = latest;
    if (!latest.item || !earlier?.item || Buffer.compare(latest.item.value, earlier.item.value) !== 0)
      return revision - 1;
    const deployed = await deployedRevisions(client, { revision, keys: [{ key, modRevision: revision }] }, {});
    const changes = differences(client, { start: key, end: successor(key) }, { from: revision - 1, until: revision });
    if (!deployed.has(revision) || (await changes.next()).done !== true) return revision - 1;
    below = revision;
  }
  if (request.ignoreMissing === true) return until;
  throw new ProaError("NOT_FOUND", `The key ${escapeBytes(key)} has no history`);
}
