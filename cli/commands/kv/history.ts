/** Implements `proa kv history`: prints the versions of a key, newest first. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { parseKey } from "../../input/key_encoding.ts";
import { localTimeText } from "../../output/local_time.ts";
import { jsonLine, out, stdoutIsTerminal } from "../../output/output.ts";
import { table } from "../../output/table.ts";
import type { RequestOf } from "../index.ts";
import { bytesOfJson, jsonBytes } from "../../../src/lib/key_text.ts";
import { keyHistory } from "../../../src/client/http/kv_requests.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { joinPages, pagesOf } from "../../../src/lib/pages.ts";

export async function history(request: RequestOf<"kv history">, context: Context): Promise<void> {
  const key = parseKey({ text: request.key, encoding: request.keyEncoding, verb: "history" });
  const { consistency } = request;
  const pages = pagesOf({ start: request.below, limit: request.limit }, async ({ start: below, limit }) => {
    const page = await keyHistory(clientOf(context), { key, consistency, below, limit });
    return { ...page, items: page.versions, next: page.below ?? null };
  });
  const { items: versions, revision, compacted_revision, more, below } = await joinPages(pages);
  if (versions.length === 0) {
    throw new ProaError("NOT_FOUND", `Cannot show the history: ${escapeBytes(key)} has no retained versions`, {
      hint: [
        `the history starts at revision ${compacted_revision}; to see the retention settings: `,
        proa`cluster set`,
      ],
    });
  }
  if (context.output.mode === "jsonl") return out(versions.map((version) => jsonLine(version)).join(""));
  context.output.result({ ...jsonBytes("key", key), revision, compacted_revision, versions, more, below }, () =>
    stdoutIsTerminal() ? historyTable(versions) : versions.map(historyLine).join(""),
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
