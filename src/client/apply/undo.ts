/** `ApplyResult.undo`: reverts the revision of one apply. */
import { proa, ProaError } from "../../lib/errors.ts";
import { displayKey } from "../../lib/text/key_text.ts";
import { optionWords, prefixFlags } from "../../lib/text/shell_quote.ts";
import { keyText } from "../../wire/mod.ts";
import type { CallOptions, MessageOptions } from "../calls.ts";
import type { HistoryPin } from "../history_pin.ts";
import type { KeyStore } from "../keys/key_store.ts";
import { differences } from "../keys/differences.ts";
import { type Difference, isFirstRecord, revert, revertAtomically, type RevertObstacle } from "../keys/revert.ts";
import { readerOf, revertStoreOf } from "../keys/revert_store.ts";
import { type WholeStateClient, wholeStateText } from "../keys/whole_state.ts";
import { withHotfix } from "../last_write.ts";
import { NotAppliedError, outcomeError, UnknownOutcomeError } from "../outcomes.ts";
import { SentWrites } from "../sent_writes.ts";

/** The options of the `undo` of an apply. */
export interface UndoOptions extends CallOptions, MessageOptions {
  /**
   * Default true: reverts all keys in one revision, or none. Rejects with `PRECONDITION_FAILED` if a key has been given
   * another value since, and with `TOO_LARGE` if the old values exceed one request. With false, the undo skips such keys, and
   * may take several revisions.
   */
  readonly atomic?: boolean | undefined;
  /** The undo is part of a deployment, so a later apply does not report it as a hotfix, unless it restores a hotfix. */
  readonly asDeployment?: boolean | undefined;
}

export type UndoClient = WholeStateClient & Pick<KeyStore, "checkOptions"> & { readonly space: string };

/** The revision of an apply. */
export interface AppliedRevision {
  readonly prefix: string;
  readonly revision: number;
  /** That of the apply. */
  readonly pin: HistoryPin;
  /** The revision is a kept deployment, and an atomic undo rejects unless that deployment is in effect. */
  readonly onlyInEffect?: boolean;
  /** An atomic undo skips the keys that have a later hotfix, instead of rejecting. */
  readonly keepsHotfixes?: boolean;
}

/** Returns the keys that it has skipped, and the number of revisions that it has taken. */
export async function undoRevision(
  client: UndoClient,
  { prefix, revision, pin, onlyInEffect = false, keepsHotfixes = false }: AppliedRevision,
  options: UndoOptions,
): Promise<{ readonly skipped: readonly Uint8Array[]; readonly revisions: number }> {
  client.checkOptions("undo", options);
  const limits = pin.add({ timeoutMs: options.timeoutMs, signal: options.signal });
  const span = { from: revision - 1, until: revision };
  const skipped: Uint8Array[] = [];
  async function* remaining(): AsyncGenerator<Difference, void, void> {
    const left = new Set(skipped.map((key) => keyText(key)));
    for await (const change of differences(readerOf(client, limits), { prefix }, span, { leases: true }))
      if (!left.has(keyText(change.key))) yield change;
  }
  const annotation = {
    message: options.message,
    deployedRevision: options.asDeployment === true ? span.from : undefined,
    atomic: options.atomic === false ? undefined : { selection: { prefix }, ...span },
    subject: onlyInEffect ? revision : undefined,
  };
  const sent = new SentWrites();
  const store = revertStoreOf(client, limits, annotation, sent);
  let atomic = options.atomic !== false ? await revertAtomically(store, withOneWrite(remaining())) : null;
  while (atomic?.ok === false) {
    const { obstacles } = atomic;
    if (!keepsHotfixes || !(await canStay(client, obstacles, remaining(), limits)))
      throw await obstacleError(client, obstacles, { prefix, ...span }, limits);
    for (const { key } of obstacles) skipped.push(key);
    atomic = await revertAtomically(store, withOneWrite(remaining()));
  }
  const revisions = new Set<number>();
  try {
    for await (const { key, outcome, write } of atomic?.results ?? revert(store, withOneWrite(remaining()))) {
      if (write !== undefined) revisions.add(write.revision);
      else if (outcome !== "unchanged") skipped.push(key);
    }
  } catch (error) {
    throw sent.mayHaveEffect ? partialUndoError(error, options) : error;
  }
  return { skipped, revisions: revisions.size };
}

/** Whether all obstacles are hotfixes that could also have been written after the undo: no key gets keys below it. */
async function canStay(
  client: UndoClient,
  obstacles: readonly RevertObstacle[],
  changes: AsyncIterable<Difference>,
  limits: CallOptions,
): Promise<boolean> {
  const conflicts = obstacles.filter(({ outcome }) => outcome === "conflict");
  const hotfixes = await withHotfix(client, conflicts, limits);
  if (hotfixes.length < obstacles.length) return false;
  const names = new Set(hotfixes.flatMap(({ item, write }) => (write.isDelete ? [] : keyText(item.key))));
  const folders = new Set([...names].flatMap(foldersOf));
  for await (const { key, before } of changes) {
    const name = keyText(key);
    if (before !== null && (folders.has(name) || foldersOf(name).some((folder) => names.has(folder)))) return false;
  }
  return true;
}

function foldersOf(name: string): readonly string[] {
  return [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index));
}

/** A revert removes first records only together with a write. If the apply has changed nothing else, one of them is that write. */
async function* withOneWrite(changes: AsyncIterable<Difference>): AsyncGenerator<Difference, void, void> {
  let held: Difference | null = null;
  let hasWrite = false;
  for await (const change of changes) {
    hasWrite ||= !isFirstRecord(change);
    if (held === null && !hasWrite) held = change;
    else yield change;
  }
  if (held?.types !== undefined) yield { ...held, types: { ...held.types, isFirst: hasWrite } };
}

/** A {@link NotAppliedError} or the reason of an abort would tell the caller that nothing was written. */
function partialUndoError(error: unknown, { signal }: UndoOptions): unknown {
  const hint = "some keys may be reverted already; it is safe to repeat the undo";
  if (error instanceof ProaError)
    return error.applied === "no" ? outcomeError(error.with({ hint, applied: "unknown" })) : error;
  if (signal?.aborted !== true) return error;
  return new UnknownOutcomeError("OUTCOME_UNKNOWN", "Cannot complete the undo: it was aborted", { hint, cause: error });
}

const namedKeysMax = 3;

async function obstacleError(
  client: UndoClient,
  obstacles: readonly RevertObstacle[],
  { prefix, from, until }: { readonly prefix: string; readonly from: number; readonly until: number },
  limits: CallOptions,
): Promise<NotAppliedError> {
  const names = obstacles.slice(0, namedKeysMax).map(({ key }) => displayKey(key));
  const more = obstacles.length > namedKeysMax ? ` and ${obstacles.length - namedKeysMax} more` : "";
  const problem = `${names.join(", ")}${more} cannot be reverted`;
  const keys = [...optionWords("prefix", prefix), ...prefixFlags(prefix)];
  const restore = proa`kv revert ${keys} --rev ${from} --space ${client.space}`;
  const remedy = obstacles.some(({ outcome }) => outcome === "conflict")
    ? [await wholeStateText(client, { selection: { prefix }, from, until }, limits), restore]
    : ["atomic: false reverts the other keys"];
  return new NotAppliedError("PRECONDITION_FAILED", `Cannot undo atomically: ${problem}`, {
    hint: ["nothing was changed; ", ...remedy],
  });
}
