/** Implements `proa kv history`: prints the versions of a key, newest first. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { parseKey, type KeyEncoding } from "../../input/key_encoding.ts";
import { localTimeText } from "../../output/local_time.ts";
import { jsonLine, out, stdoutIsTerminal } from "../../output/output.ts";
import { table } from "../../output/table.ts";
import { bytesOfJson, jsonBytes } from "../../../src/lib/key_text.ts";
import { keyHistory, type HistoryPage } from "../../../src/client/http/kv_requests.ts";
import type { Consistency } from "../../../src/client/operation.ts";
import { ProaError } from "../../../src/lib/errors.ts";

export interface HistoryRequest {
  readonly key: string;
  readonly limit: number | undefined;
  readonly below: number | undefined;
  readonly consistency: Consistency;
  readonly keyEncoding: KeyEncoding;
}

export async function history(request: HistoryRequest, context: Context): Promise<void> {
  const key = parseKey({ text: request.key, encoding: request.keyEncoding, verb: "history" });
  const { consistency } = request;
  const versions: Readonly<Record<string, unknown>>[] = [];
  let [below, remaining] = [request.below ?? null, request.limit ?? null];
  let page: HistoryPage;
  do {
    page = await keyHistory(clientOf(context), { key, below, limit: remaining, consistency });
    for (const version of page.versions) versions.push(version);
    below = page.below;
    if (remaining !== null) remaining -= page.versions.length;
  } while (below !== null && (remaining === null || remaining > 0));
  if (versions.length === 0) {
    throw new ProaError("NOT_FOUND", `Cannot show the history: ${escapeBytes(key)} has no retained versions`, {
      hint: `the history starts at revision ${page.compacted_revision}; to see the retention settings: proa cluster set`,
    });
  }
  if (context.output.mode === "jsonl") return out(versions.map((version) => jsonLine(version)).join(""));
  const { revision, compacted_revision } = page;
  const more = below !== null;
  context.output.result(
    { ...jsonBytes("key", key), revision, compacted_revision, versions, more, below: below ?? undefined },
    () => (stdoutIsTerminal() ? historyTable(versions) : versions.map(historyLine).join("")),
  );
  if (more) context.output.note(`older versions follow: continue with --below ${below}`);
}

/** Times are local, in a form that `--at` accepts. */
function historyTable(versions: readonly Readonly<Record<string, unknown>>[]): string {
  const rows = versions.map((version) => {
    const { time } = version;
    const [revision = "", operation = "", ...value] = historyLine(version).slice(0, -1).split("\t");
    return [revision, typeof time === "string" ? localTimeText(Date.parse(time)) : "-", operation, ...value];
  });
  return table(["REVISION", "TIME", "OP", "VALUE"], rows);
}

function historyLine(version: Readonly<Record<string, unknown>>): string {
  const { mod_revision, deleted } = version;
  if (deleted === true) return `${String(mod_revision)}\tdel\n`;
  const value = escapeBytes(bytesOfJson("value", version) ?? new Uint8Array());
  return `${String(mod_revision)}\tput\t${value}\n`;
}
