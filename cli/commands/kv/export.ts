/** Implements `proa kv export`: the keys of one revision, to stdout, a file or a directory. */
import { statSync } from "node:fs";
import { dirname } from "node:path";
import type { Context } from "../../context.ts";
import { documentTooLarge, exportDirectory, exportText, type ExportItem } from "../../export/formats.ts";
import { rejectOtherFile } from "../../export/replaced_file.ts";
import { documentBytesMax } from "../../import/documents.ts";
import { formatOfFileName } from "../../import/detection.ts";
import { AtomicFile } from "../../../src/lib/files/atomic_file.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { usageError } from "../../parser/usage_error.ts";
import { exportFormat } from "../../import/export_frame.ts";
import { parseBound } from "../../input/key_encoding.ts";
import { rejectUnseparatedPrefix } from "../../input/prefix_checks.ts";
import { libraryClient } from "../../client/library.ts";
import { escapeBytes, escapeControls } from "../../output/escape.ts";
import { escapeJsonControls } from "../../../src/lib/text/json_controls.ts";
import { out, stdoutIsTerminal } from "../../output/output.ts";
import { namesStdout, OutputStream } from "../../output/output_stream.ts";
import type { RequestOf } from "../index.ts";
import { keyOrPrefix } from "../../parser/key_prefix.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";
import { rangeOf } from "../../../src/client/keys/selection.ts";
import { readTypes } from "../../../src/client/keys/types.ts";
import type { TypedKeys } from "../../../src/lib/documents/document.ts";
import { isProtected } from "../../../src/client/leases/protected_keys.ts";
import { jsonBytes, utf8Text } from "../../../src/lib/text/key_text.ts";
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
  // These formats strip the prefix, so they treat it as a folder.
  if (format !== "jsonl") rejectUnseparatedPrefix("kv export", utf8Text(prefix) ?? undefined, request);
  if (format === "dir" && path === "-") throw usageError("kv export", "--format dir needs the path of a directory");
  const file =
    path === "-" || format === "dir"
      ? null
      : ((await OutputStream.open(path, context.deadline, { isText: true })) ?? openFile(path, format));
  const write = (text: string): void => (file === null ? print(text, format, context) : file.append(Buffer.from(text)));
  using client = libraryClient(context);
  const revision = request.rev ?? (await client.revision());
  let locks = 0;
  let leased = 0;
  let found = 0;
  async function* withoutLocks(): AsyncGenerator<KeyValue> {
    for await (const item of client.scan({ prefix }, { revision })) {
      const isLock = isProtected("export", item);
      if (isLock) locks++;
      else if (format !== "jsonl" && item.lease !== 0) leased++;
      found++;
      if (!isLock) yield item;
    }
    if (found === 0 && prefix.length > 0 && !request.ignoreMissing)
      throw new ProaError("NOT_FOUND", `Cannot export: no key begins with ${escapeBytes(prefix)}`, {
        hint: "check the prefix, or add --ignore-missing to write an empty export",
      });
  }
  const types = async (): ReturnType<Scan["types"]> =>
    (found > 0 ? (await readTypes(client, rangeOf({ prefix }), { revision })).types : null) ?? new Map();
  const scan = { items: withoutLocks(), prefix, revision, types };
  const { keys, omitted } = await (format === "jsonl"
    ? writeLines(scan, write)
    : writeDocument(scan, { format, path }, write, context));
  if (file instanceof AtomicFile) file.commit();
  else file?.close();
  const counts = { locks: locks + omitted || undefined, unleased: leased - omitted || undefined };
  const result = { exported: keys, ...counts, format, revision };
  if (path !== "-") context.output.confirmation(result, `exported ${keys} keys rev=${revision}`);
  if (locks > 0) context.output.note(`omitted ${locks} keys of locks`);
  if (omitted > 0) context.output.note(`omitted ${omitted} keys that are named by their lease; jsonl can hold them`);
  if (leased > omitted) context.output.note(`${leased - omitted} keys have a lease, so an import skips them`);
}

function openFile(path: string, format: Exclude<Format, "dir">): AtomicFile {
  rejectOtherFile(path, format);
  return new AtomicFile(path);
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
  /** Call it after the last key. */
  readonly types: () => Promise<TypedKeys["types"]>;
}

interface Written {
  readonly keys: number;
  /** The keys that are named by their lease, if the format cannot hold them. */
  readonly omitted: number;
}

function formatOfPath(path: string): Format {
  if (path === "-") return "jsonl";
  if (/[/\\]$/.test(path) || statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) return "dir";
  const form = formatOfFileName(path) ?? "jsonl";
  if (form === "json" || form === "yaml" || form === "env" || form === "jsonl") return form;
  throw usageError("kv export", `it cannot write ${form}; the formats are jsonl, json, yaml, env and dir`);
}

async function writeDocument(
  { items, prefix, types }: Scan,
  { format, path }: { readonly format: Exclude<Format, "jsonl">; readonly path: string },
  write: (text: string) => void,
  { runtime }: Context,
): Promise<Written> {
  const all: ExportItem[] = [];
  const required: ExportItem[] = [];
  using spool = format === "dir" ? new (await import("./value_spool.ts")).ValueSpool(runtime, dirname(path)) : null;
  const bytesMax = format === "dir" ? Infinity : documentBytesMax;
  const bytes = { optional: 0, required: 0 };
  let count = 0;
  for await (const { key, value, lease } of items) {
    const isOptional = isProtected("import", { key, lease });
    const item = { key, name: new Uint8Array(key.subarray(prefix.length)), value, isMarked: lease !== 0, isOptional };
    count++;
    if ((bytes[isOptional ? "optional" : "required"] += value.length) <= bytesMax) {
      const kept = spool?.keep(item) ?? item;
      all.push(kept);
      if (!isOptional) required.push(kept);
    } else if (!isOptional) throw documentTooLarge();
  }
  const recorded = format === "json" || format === "yaml" ? { prefix, types: await types() } : undefined;
  const writeOnly = (selected: readonly ExportItem[]): Written => {
    if (format === "dir") exportDirectory(selected, path);
    else write(exportText(selected, format, recorded));
    return { keys: selected.length, omitted: count - selected.length };
  };
  // A key that is named by its lease may be the candidate of an election, which must not prevent the export.
  if (required.length === count || bytes.optional + bytes.required > bytesMax) return writeOnly(required);
  try {
    return writeOnly(all);
  } catch (error) {
    if (error instanceof ProaError && (error.code === "USAGE" || error.code === "TOO_LARGE"))
      return writeOnly(required);
    throw error;
  }
}

async function writeLines({ items, prefix, revision }: Scan, write: (text: string) => void): Promise<Written> {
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
  return { keys, omitted: 0 };
}

/** Unlike a result, an export keeps its control characters unless it goes to a terminal. */
function exportLine(value: object): string {
  return `${JSON.stringify(value)}\n`;
}
