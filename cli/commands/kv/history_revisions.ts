/** Prints the history by revision, for `proa kv history --prefix` and `--diff`. */
import { clientOf } from "../../client/client.ts";
import { libraryClient } from "../../client/library.ts";
import { connectedText, connectorOf } from "../../client/suggested_commands.ts";
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { localTimeText } from "../../output/local_time.ts";
import { jsonLine, out, stdoutIsTerminal } from "../../output/output.ts";
import type { WithPrefix } from "../../parser/key_prefix.ts";
import type { RequestOf } from "../index.ts";
import { type Change, changeText } from "./changes.ts";
import { kvCommand, typedKey, type TypedKeys } from "./hints.ts";
import { keyOrRange } from "./range.ts";
import type { Json, QueryInput } from "../../../src/api/types.ts";
import { rangeHistory, revisionAt } from "../../../src/client/http/kv_requests.ts";
import {
  type DeploymentStatus,
  listDeployments,
  numbered,
  previousNumber,
} from "../../../src/client/keys/deployments.ts";
import { readDeployments, readTypes } from "../../../src/client/keys/types.ts";
import { commandsIn } from "../../../src/lib/messages/connected_command.ts";
import { nullIfFailed, ProaError } from "../../../src/lib/errors.ts";
import { compareBytes, prefixEnd, successor } from "../../../src/lib/bytes/key_order.ts";
import { bytesOfJson, jsonBytes } from "../../../src/lib/text/key_text.ts";
import { quoteLine, quoteWord } from "../../../src/lib/text/shell_quote.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { Client } from "../../../src/client/client.ts";
import { sameKeyType } from "../../../src/lib/documents/value_types.ts";
import { type KeyRange, keyText } from "../../../src/wire/mod.ts";
import { authorField, authorText, messageText, statusTexts } from "./writers.ts";

export type HistoryRequest = WithPrefix<RequestOf<"kv history">>;

/** The parameters that the options for time and author translate to. */
export type HistoryFilters = Pick<
  QueryInput<"GET /v1/history">,
  "consistency" | "author" | "after" | "since" | "below"
>;

type Page = Json<"rangeHistory">;
type Revision = Page["revisions"][number];
type Event = Revision["events"][number];

/** The state of a listing, after its last page. */
interface Listing {
  revision: number;
  compactedRevision: number;
  /** Where `--below` continues a listing that the limit has ended; null if nothing older exists. */
  below: number | null;
}

/** What the records of the deployed prefixes say about a revision. */
interface Mark {
  readonly prefix: Uint8Array;
  readonly keys: TypedKeys;
  readonly number: number;
  /** Null for a rollback to the deployment `number`. */
  readonly status: DeploymentStatus | null;
  /** For the newest record of a prefix: the kept deployment that it has replaced. */
  readonly replaced: number | null;
}

/** Returns the number of revisions, and prints nothing if there are none. */
export async function printRevisions(
  request: HistoryRequest,
  filters: HistoryFilters,
  context: Context,
): Promise<{ readonly count: number; readonly compactedRevision: number }> {
  const { output } = context;
  const listing: Listing = { revision: 0, compactedRevision: 0, below: null };
  const isTerminal = stdoutIsTerminal();
  const isGrouped = request.diff || isTerminal;
  const collected: object[] = [];
  const undoOf = undoCommands(context);
  using client = libraryClient(context);
  let count = 0;
  let hasMessages = false;
  let marks: ReadonlyMap<number, Mark> | undefined;
  for await (const revisions of revisionsOf(request, filters, listing, context)) {
    marks ??= await marksOf(request, client); // after the first page, so no listed deployment is newer
    const texts: string[] = [];
    for (const entry of revisions) {
      const { revision, deployment } = entry;
      const mark = marks.get(revision);
      const isFirst = count++ === 0;
      const undo = async (): Promise<string> =>
        undoOf(mark?.keys ?? (deployment === true ? await keysOfApply(revision, request, context) : request), revision);
      if (output.mode !== "table") {
        const json = { ...entry, ...(mark && markJson(mark)), undo: await undo() };
        if (output.mode === "jsonl") texts.push(jsonLine(json));
        else collected.push(json);
      } else if (!isGrouped) texts.push(changeLines(entry, await undo()));
      else {
        // At a terminal, one command shows the form of all.
        const shown = !isTerminal ? await undo() : isFirst ? (restoreCommand(mark, context) ?? (await undo())) : null;
        const changes = request.diff ? await typedChanges(entry, request, client) : entry.events.map(changeOf);
        texts.push(
          (isFirst ? "" : "\n") +
            groupText(
              { ...entry, changes },
              { label: mark && markText(mark, request), undo: shown },
              request.diff,
              context,
            ),
        );
      }
    }
    out(texts.join(""));
    hasMessages ||= revisions.some(({ message }) => message !== undefined);
  }
  if (hasMessages && !isGrouped)
    output.note("some revisions have a message, which appears at a terminal and with --json");
  const { revision, compactedRevision, below } = listing;
  if (count === 0) return { count, compactedRevision };
  const end = { more: below !== null, below: below ?? undefined };
  if (output.mode === "json")
    out(jsonLine({ revision, compacted_revision: compactedRevision, revisions: collected, ...end }));
  else if (below !== null) output.note(`older changes may follow: continue with --below ${below}`);
  else if (await reachesCompacted(request, compactedRevision, context))
    output.note(`the changes up to revision ${compactedRevision} are compacted`);
  return { count, compactedRevision };
}

async function marksOf(request: HistoryRequest, client: Client): Promise<ReadonlyMap<number, Mark>> {
  const prefixes = await readDeployments(client, rangeOf(request), { consistency: request.consistency });
  const statuses = new Map(listDeployments(prefixes).map(({ revision, status }) => [revision, status]));
  const marks = new Map<number, Mark>();
  for (const deployed of prefixes) {
    const { key, ...encoding } = typedKey(deployed.prefix);
    const keys = { prefix: key, ...encoding };
    for (const [at, { revision, number, isRollback }] of deployed.deployments.entries()) {
      const replaced = at === 0 && !isRollback ? (numbered(deployed, previousNumber(deployed))?.number ?? null) : null;
      marks.set(revision, { prefix: deployed.prefix, keys, number, status: statuses.get(revision) ?? null, replaced });
    }
  }
  return marks;
}

function markJson({ prefix, number, status }: Mark): object {
  const fields = status === null ? { restores: number } : { deployment_number: number, deployment_status: status };
  return { ...fields, ...jsonBytes("deployment_prefix", prefix) };
}

function markText({ prefix, number, status }: Mark, request: HistoryRequest): string {
  const isListed = request.key === undefined && compareBytes(prefix, rangeOf(request).start) === 0;
  const name = `${number === 0 ? "no deployment" : `deployment ${number}`}${isListed ? "" : ` of ${escapeBytes(prefix)}`}`;
  return status === null ? `rollback to ${name}` : status === "superseded" ? name : `${name}, ${statusTexts[status]}`;
}

function restoreCommand(mark: Mark | undefined, context: Context): string | null {
  if (mark === undefined || mark.replaced === null) return null;
  return connectedText([kvCommand("revert", mark.keys, ["--deployment", mark.replaced])], context);
}

/** Returns the text of the command that undoes a revision. Only its two numbers are formatted for each revision. */
function undoCommands(context: Context): (keys: TypedKeys, revision: number) => string {
  const connect = connectorOf(context);
  const surroundings = new WeakMap<TypedKeys, { readonly head: string; readonly tail: string }>();
  const build = (keys: TypedKeys) => {
    const words = commandsIn(connect(kvCommand("revert", keys, ["--rev"]))).flatMap(({ command }) => command);
    const end = words.indexOf("--rev") + 1; // a key or prefix with this name follows `--` or `=`
    return {
      head: quoteLine(words.slice(0, end)),
      tail: words
        .slice(end)
        .map((word) => ` ${quoteWord(word)}`)
        .join(""),
    };
  };
  return (keys, revision) => {
    const { head, tail } = surroundings.getOrInsertComputed(keys, build);
    return `${head} ${revision - 1} --until ${revision}${tail}`;
  };
}

/** Yields whole revisions, page by page, and fills in `listing`. */
async function* revisionsOf(
  request: HistoryRequest,
  filters: HistoryFilters,
  listing: Listing,
  context: Context,
): AsyncGenerator<readonly Revision[]> {
  const range = rangeOf(request);
  let cursor: Pick<Page, "below" | "skip"> = {};
  /** A revision that continues on the next page. */
  let open: (Omit<Revision, "events"> & { readonly events: Event[] }) | null = null;
  for (let left = request.limit ?? Infinity; ;) {
    const query = { ...filters, ...range, ...cursor, values: request.diff, limit: left === Infinity ? null : left };
    const page = await rangeHistory(clientOf(context), query);
    listing.revision ||= page.revision;
    listing.compactedRevision = page.compacted_revision;
    let revisions: Revision[] = [...page.revisions];
    if (open !== null) {
      if (open.revision <= page.compacted_revision) throw compactedError(open.revision);
      if (revisions[0]?.revision === open.revision)
        for (const event of revisions.shift()?.events ?? []) open.events.push(event);
      revisions.unshift(open);
    }
    const last = revisions.at(-1);
    if (last === undefined || page.below !== last.revision + 1) open = null;
    else if (last !== open) open = { ...last, events: [...last.events] };
    if (open !== null) revisions.pop();
    const isCut = revisions.length + (open === null ? 0 : 1) > left;
    revisions = revisions.slice(0, left);
    left -= revisions.length;
    yield revisions;
    if (left === 0 && (page.more || isCut)) listing.below = revisions.at(-1)?.revision ?? null;
    if (left === 0 || !page.more) return;
    cursor = { below: page.below, skip: page.skip };
  }
}

export function rangeOf(request: HistoryRequest): KeyRange {
  const selected = keyOrRange({ ...request, start: undefined, end: undefined }, "history");
  assert(selected !== null, "a history was listed without a key or a prefix");
  return "key" in selected ? { start: selected.key, end: successor(selected.key) } : selected;
}

/**
 * The undo of an apply covers its keys outside the listing too, or it would leave a mix of two configurations. For an apply
 * that is no kept deployment, only its keys show the prefix.
 */
async function keysOfApply(revision: number, request: HistoryRequest, context: Context): Promise<TypedKeys> {
  const { start, end } = rangeOf(request);
  if (start.length === 0) return request;
  // The widest folder that the user may read.
  const folderLengths = [0, ...[...start.keys()].filter((at) => start[at] === 0x2f).map((at) => at + 1)];
  for (const length of folderLengths) {
    const keys = await changedKeys(start.subarray(0, length), revision, context);
    if (keys === null) continue;
    if (keys.every((key) => compareBytes(key, start) >= 0 && (end === null || compareBytes(key, end) < 0))) break;
    const shared = start.findIndex((byte, at) => keys.some((key) => key[at] !== byte));
    const { key: prefix, ...encoding } = typedKey(shared === -1 ? start : start.subarray(0, shared));
    return { prefix, ...encoding };
  }
  return request;
}

/** The keys under `prefix` that `revision` has changed; null if the user may not read that prefix. */
async function changedKeys(prefix: Uint8Array, revision: number, context: Context): Promise<Uint8Array[] | null> {
  const keys: Uint8Array[] = [];
  for (let cursor: Pick<Page, "below" | "skip"> = { below: revision + 1 }; ;) {
    const page = await rangeHistory(clientOf(context), {
      start: prefix,
      end: prefixEnd(prefix),
      after: revision - 1,
      ...cursor,
    }).catch((error: unknown) => {
      if (error instanceof ProaError && error.code === "FORBIDDEN") return null;
      throw error;
    });
    if (page === null) return null;
    for (const { events } of page.revisions) for (const event of events) keys.push(keyOf(event));
    if (!page.more) return keys;
    cursor = { below: page.below, skip: page.skip };
  }
}

function compactedError(revision: number): ProaError {
  return new ProaError("COMPACTED", `Cannot show the history: revision ${revision} was compacted while it was read`);
}

/** Whether the listing would have included older changes if they were retained. */
async function reachesCompacted(
  request: HistoryRequest,
  compactedRevision: number,
  context: Context,
): Promise<boolean> {
  const { since = 1, consistency } = request;
  if (compactedRevision === 1 || context.output.mode !== "table") return false;
  if (typeof since === "number") return since <= compactedRevision;
  return revisionAt(clientOf(context), { moment: since, consistency, range: rangeOf(request) }).then(
    () => false,
    (error: unknown) => {
      if (error instanceof ProaError) return error.code === "TIME_UNKNOWN";
      throw error;
    },
  );
}

/** Times are local, in a form that `--at` accepts. */
function groupText(
  { revision, time, author, message, changes }: Revision & { readonly changes: readonly Change[] },
  { label, undo }: { readonly label: string | undefined; readonly undo: string | null },
  withValues: boolean,
  { output }: Context,
): string {
  const when = time === undefined ? "time unknown" : localTimeText(Date.parse(time));
  const head = `revision ${revision}  ${when}  ${authorText(author)}${message === undefined ? "" : `  ${messageText(message)}`}`;
  const lines = changes.map((change) => changeText(change, { output, keysOnly: !withValues }));
  const title = label === undefined ? "" : `${output.paint("bold", label)}\n`;
  const end = undo === null ? "" : `${output.paint("dim", `undo: ${undo}`)}\n`;
  return `${title}${output.paint("yellow", head)}\n${lines.join("")}${end}`;
}

/** If a revision writes the same value again, the cause may be a change of its type. */
async function typedChanges(
  { revision, events }: Revision,
  request: HistoryRequest,
  client: Client,
): Promise<Change[]> {
  const changes = events.map(changeOf);
  const same = changes.filter(({ before, after }) => before && after && compareBytes(before.value, after.value) === 0);
  const keys = same.map(({ key }) => key).sort(compareBytes);
  const [start, last] = [keys[0], keys.at(-1)];
  if (start === undefined || last === undefined) return changes;
  const typesAt = (at: number) =>
    readTypes(client, { start, end: successor(last) }, { revision: at }, { consistency: request.consistency }).catch(
      nullIfFailed,
    );
  const [older, newer] = await Promise.all([typesAt(revision - 1), typesAt(revision)]);
  return changes.map((change) => {
    const [before = null, after = null] = [older, newer].map((read) => read?.types?.get(keyText(change.key)));
    const isRetyped = newer !== null && before !== null && before.type !== "null" && !sameKeyType(before, after);
    return isRetyped ? { ...change, types: { before, after } } : change;
  });
}

/** Without values, `before` only shows whether the key existed. */
function changeOf(event: Event): Change {
  const versionOf = (json: { readonly lease: number }) => ({
    value: bytesOfJson("value", json) ?? new Uint8Array(0),
    lease: json.lease,
  });
  const isAdded = event.type === "put" && event.version === 1;
  return {
    key: keyOf(event),
    before: isAdded ? null : versionOf(event.previous ?? { lease: 0 }),
    after: event.type === "put" ? versionOf(event) : null,
  };
}

/** Has no message: scripts read six fields, and run the last as a command. */
function changeLines({ revision, time = "-", author, events }: Revision, undo: string): string {
  const origin = `${revision}\t${time}\t${authorField(author)}`;
  return events
    .map((event) => `${origin}\t${event.type === "put" ? "put" : "del"}\t${escapeBytes(keyOf(event))}\t${undo}\n`)
    .join("");
}

function keyOf(event: Event): Uint8Array {
  return bytesOfJson("key", event) ?? new Uint8Array(0);
}
