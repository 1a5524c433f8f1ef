/** Implements `proa kv history`: selects the revisions, and prints the versions of a key, newest first. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { parseBound, parseKey } from "../../input/key_encoding.ts";
import { localTimeText } from "../../output/local_time.ts";
import { jsonLine, out, stdoutIsTerminal } from "../../output/output.ts";
import { table } from "../../output/table.ts";
import { keyOrPrefix } from "../../parser/key_prefix.ts";
import { usageError } from "../../parser/usage_error.ts";
import type { RequestOf } from "../index.ts";
import { kvCommand, meantPrefix } from "./hints.ts";
import { printDeployments } from "./history_deployments.ts";
import { type HistoryFilters, type HistoryRequest, printRevisions, rangeOf } from "./history_revisions.ts";
import { chosenRevision } from "./revision_at.ts";
import type { Json } from "../../../src/api/types.ts";
import { bytesOfJson, jsonBytes } from "../../../src/lib/text/key_text.ts";
import { keyHistory } from "../../../src/client/http/kv_requests.ts";
import { type Hint, proa, ProaError } from "../../../src/lib/errors.ts";
import { momentText } from "../../../src/lib/time/moment.ts";
import { joinPages, pageLimit, pagesOf } from "../../../src/lib/async/pages.ts";
import { authorField, authorText, messageText } from "./writers.ts";

type Version = Json<"history">["versions"][number];

export async function history(typed: RequestOf<"kv history">, context: Context): Promise<void> {
  const request = keyOrPrefix(typed, "history");
  const { key, prefix, keyEncoding: encoding } = request;
  if (key === undefined && prefix === undefined) {
    const hint = ["to list the latest changes of all keys: ", kvCommand("history", { prefix: "" }, ["--limit", 20])];
    throw usageError("kv history", "give a key or --prefix", hint);
  }
  if (request.author === "") throw usageError("kv history", "--author is empty");
  const keyBytes = key === undefined ? null : parseKey({ text: key, encoding, verb: "history" });
  const filters = await filtersOf(request, context);
  if (request.deployments) return printDeployments(request, filters, context);
  if (keyBytes !== null && !request.diff) return printVersions(keyBytes, request, filters, context);
  const { count, compactedRevision } = await printRevisions(request, filters, context);
  if (count === 0) throw emptyError(request, compactedRevision);
}

async function filtersOf(request: HistoryRequest, context: Context): Promise<HistoryFilters> {
  const { consistency, author, since, until } = request;
  const end = typeof until === "object" ? { rev: undefined, at: until } : { rev: until };
  const readAt = ([, value = ""]: readonly (string | number)[]) => kvCommand("history", request, ["--until", value]);
  const { revision: newest } = await chosenRevision(
    { ...end, consistency },
    { subcommand: "history", readAt, range: rangeOf(request) },
    context,
  ).catch((error: unknown) => {
    if (error instanceof ProaError && error.reason === "future_time") return { revision: undefined };
    throw error;
  });
  if (typeof since === "number" && since > (newest ?? Infinity))
    throw usageError("kv history", "--until is older than --since");
  return {
    consistency,
    author,
    after: typeof since === "number" && since > 1 ? since - 1 : null,
    since: typeof since === "object" ? momentText(since) : null,
    below: newest === undefined ? request.below : Math.min(newest + 1, request.below ?? Number.MAX_SAFE_INTEGER),
  };
}

async function printVersions(
  key: Uint8Array,
  request: HistoryRequest,
  filters: HistoryFilters,
  context: Context,
): Promise<void> {
  const pages = pagesOf({ start: filters.below, limit: request.limit }, async (wanted) => {
    const limit = pageLimit(wanted.limit);
    const page = await keyHistory(clientOf(context), { ...filters, key, below: wanted.start, limit });
    // Later pages hold only older versions, so the result is that of the first page's revision.
    return { ...page, revision: wanted.revision ?? page.revision, items: page.versions, next: page.below ?? null };
  });
  const { items: versions, revision, compacted_revision, more, below } = await joinPages(pages);
  if (versions.length === 0) throw emptyError(request, compacted_revision);
  if (context.output.mode === "jsonl") return out(versions.map((version) => jsonLine(version)).join(""));
  context.output.result({ ...jsonBytes("key", key), revision, compacted_revision, versions, more, below }, () =>
    stdoutIsTerminal() ? historyTable(versions) : versions.map(historyLine).join(""),
  );
  const undated = typeof request.since === "object" ? versions.find(({ time }) => time === undefined) : undefined;
  if (undated !== undefined)
    context.output.note(`the time of revision ${undated.mod_revision} is unknown, so it may be older than --since`);
  if (more) context.output.note(`older versions follow: continue with --below ${below}`);
}

/** An empty listing must not suggest that nothing was changed, if the changes are only compacted. */
function emptyError(request: HistoryRequest, compactedRevision: number): ProaError {
  const { key, prefix = "", keyEncoding: encoding, author, since, until, diff } = request;
  const isFiltered = (author ?? since ?? until) !== undefined;
  const isVersions = key !== undefined && !diff;
  const name = escapeBytes(parseBound({ text: key ?? prefix, encoding, verb: "history" }));
  const subject = key !== undefined ? name : prefix === "" ? "the space" : `the prefix ${name}`;
  const isCompacted = compactedRevision > 1 && (isFiltered || !isVersions);
  const reason =
    `${subject} has no retained ${isVersions ? "versions" : "changes"}${isFiltered ? " that match" : ""}` +
    (isCompacted ? `; the changes up to revision ${compactedRevision} are compacted` : "");
  return new ProaError("NOT_FOUND", `Cannot show the history: ${reason}`, {
    hint: emptyHint(request, { compactedRevision, isCompacted, isFiltered }),
  });
}

function emptyHint(
  request: HistoryRequest,
  facts: { readonly compactedRevision: number; readonly isCompacted: boolean; readonly isFiltered: boolean },
): Hint {
  const { key, keyEncoding, author } = request;
  const prefix = meantPrefix(request);
  if (prefix !== null) return ["for all keys under this prefix: ", kvCommand("history", { prefix, keyEncoding })];
  if (facts.isCompacted)
    return [
      "a key still shows the author of its current value: ",
      kvCommand("history", { key: key ?? "KEY", keyEncoding }),
    ];
  if (facts.isFiltered) {
    const note =
      author === undefined ? "" : "only writes by an authenticated user since feature level 8 have an author; ";
    return [`${note}to see the latest changes: `, kvCommand("history", request, ["--limit", 20])];
  }
  const start = `the history starts at revision ${facts.compactedRevision}`;
  return [`${start}; to see the retention settings: `, proa`cluster set`];
}

/** Times are local, in a form that `--at` accepts. */
function historyTable(versions: readonly Version[]): string {
  const hasMessages = versions.some(({ message }) => message !== undefined);
  const rows = versions.map((version) => {
    const { time, author, message } = version;
    const origin = [time === undefined ? "-" : localTimeText(Date.parse(time)), authorText(author ?? null)];
    if (hasMessages) origin.push(message === undefined ? "-" : messageText(message));
    return [`${version.mod_revision}`, ...origin, ...changeFields(version)];
  });
  return table(["REVISION", "TIME", "AUTHOR", ...(hasMessages ? ["MESSAGE"] : []), "OP", "VALUE"], rows);
}

/** The time and the author are last, because scripts read the value from the third field. */
function historyLine(version: Version): string {
  const { mod_revision: revision, time = "-", author = null } = version;
  return `${[revision, ...changeFields(version), time, authorField(author)].join("\t")}\n`;
}

function changeFields(version: Version): readonly [operation: string, value: string] {
  return "deleted" in version ? ["del", ""] : ["put", escapeBytes(bytesOfJson("value", version) ?? new Uint8Array())];
}
