/** Implements `proa kv export`: the keys of one revision, to stdout, a file or a directory. */
import { statSync } from "node:fs";
import { dirname } from "node:path";
import type { Context } from "../../context.ts";
import { documentTooLarge, exportDirectory, exportText, type ExportItem } from "../../export/formats.ts";
import { documentBytesMax } from "../../import/documents.ts";
import { formatOfFileName } from "../../import/detection.ts";
import { AtomicFile } from "../../../src/lib/atomic_file.ts";
import { usageError } from "../../parser/usage_error.ts";
import { exportFormat } from "../../import/export_frame.ts";
import { parseBound } from "../../input/key_encoding.ts";
import { libraryClient } from "../../client/library.ts";
import { escapeControls } from "../../output/escape.ts";
import { escapeJsonControls } from "../../../src/lib/json_controls.ts";
import { out, stdoutIsTerminal } from "../../output/output.ts";
import { namesStdout, OutputStream } from "../../output/output_stream.ts";
import type { RequestOf } from "../index.ts";
import { keyOrPrefix } from "../../parser/key_prefix.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";
import { isLockEntry } from "../../../src/client/leases/lock_entries.ts";
import { jsonBytes } from "../../../src/lib/key_text.ts";
import { versionJson } from "../../../src/client/watch/event_json.ts";

/** The size of one write. Characters. */
const chunkLength = 64 * 1024;

type Format = "jsonl" | "json" | "yaml" | "env" | "dir";

export async function exportKeys(typed: RequestOf<"kv export">, context: Context): Promise<void> {
  const request = keyOrPrefix(typed, "export");
  const prefix = parseBound({ text: request.prefix ?? "", encoding: request.keyEncoding, verb: "export" });
  const { path: givenPath = "-" } = request;
  const path = namesStdout(givenPath) ? "-" : givenPath;
  const format = request.format ?? formatOfPath(path);
  if (format === "dir" && path === "-") throw usageError("kv export", "--format dir needs the path of a directory");
  const file =
    path === "-" || format === "dir"
      ? null
      : ((await OutputStream.open(path, context.deadline, { isText: true })) ?? new AtomicFile(path));
  const write = (text: string): void => (file === null ? print(text, format, context) : file.append(Buffer.from(text)));
  using client = libraryClient(context);
  const revision = request.rev ?? (await client.revision());
  let [locks, unleased] = [0, 0];
  async function* withoutLocks(): AsyncGenerator<KeyValue> {
    for await (const item of client.scan({ prefix }, { revision })) {
      const isLock = isLockEntry(item); // an import of an entry would block its lock forever
      if (isLock) locks++;
      else if (item.lease !== 0 && format !== "jsonl") unleased++;
      if (!isLock) yield item;
    }
  }
  const scan = { items: withoutLocks(), prefix, revision };
  const keys = await (format === "jsonl"
    ? writeLines(scan, write)
    : writeDocument(scan, { format, path }, write, context));
  if (file instanceof AtomicFile) file.commit();
  else file?.close();
  const result = { exported: keys, locks: locks || undefined, unleased: unleased || undefined, format, revision };
  if (path !== "-") context.output.confirmation(result, `exported ${keys} keys rev=${revision}`);
  if (locks > 0) context.output.note(`omitted ${locks} keys of locks`);
  if (unleased > 0) context.output.note(`${unleased} keys have a lease, which an import drops`);
  if (format === "json") context.output.note("to get the same keys back, import this JSON with --flatten");
}

/** A terminal would interpret the control characters in keys and values. */
function print(text: string, format: Format, { output }: Context): void {
  if (!stdoutIsTerminal()) return out(text);
  if (format === "jsonl" || format === "json") return out(escapeJsonControls(text));
  const shown = escapeControls(text);
  out(shown);
  if (shown !== text) output.note("control characters are shown as \\xNN; redirect the output to get them unchanged");
}

interface Scan {
  readonly items: AsyncIterable<KeyValue>;
  readonly prefix: Uint8Array;
  readonly revision: number;
}

function formatOfPath(path: string): Format {
  if (path === "-") return "jsonl";
  if (/[/\\]$/.test(path) || statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) return "dir";
  const form = /\.(json|csv|tsv)$/i.exec(path)?.[1]?.toLowerCase() ?? formatOfFileName(path) ?? "jsonl";
  if (form === "json" || form === "yaml" || form === "env" || form === "jsonl") return form;
  throw usageError("kv export", `it cannot write ${form}; the formats are jsonl, json, yaml, env and dir`);
}

async function writeDocument(
  { items, prefix }: Scan,
  { format, path }: { readonly format: Exclude<Format, "jsonl">; readonly path: string },
  write: (text: string) => void,
  { runtime }: Context,
): Promise<number> {
  const all: ExportItem[] = [];
  using spool = format === "dir" ? new (await import("./value_spool.ts")).ValueSpool(runtime, dirname(path)) : null;
  let bytes = 0;
  for await (const { key, value } of items) {
    const item = { key, name: new Uint8Array(key.subarray(prefix.length)), value };
    all.push(spool?.keep(item) ?? item);
    bytes += value.length;
    if (format !== "dir" && bytes > documentBytesMax) throw documentTooLarge();
  }
  if (format === "dir") exportDirectory(all, path);
  else write(await exportText(all, format));
  return all.length;
}

async function writeLines({ items, prefix, revision }: Scan, write: (text: string) => void): Promise<number> {
  let text = exportLine({ ...exportFormat, revision, ...jsonBytes("prefix", prefix) });
  let keys = 0;
  for await (const item of items) {
    text += exportLine({ ...jsonBytes("key", item.key), ...versionJson(item) });
    keys++;
    if (text.length < chunkLength) continue;
    write(text);
    text = "";
  }
  write(text + exportLine({ end: true, keys }));
  return keys;
}

/** Unlike a result, an export keeps its control characters unless it goes to a terminal. */
function exportLine(value: object): string {
  return `${JSON.stringify(value)}\n`;
}
