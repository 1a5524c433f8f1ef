/** Reads the formats that are parsed as a whole: YAML, TOML, Java properties and nested JSON. */
import { namesIn, parseKeepingDigits, parseStrict, parseWithComments } from "./json_text.ts";
import { badLine, pairOf, type Pair } from "./pair.ts";
import { badDocument, flatten, Literal, type FlatDocument } from "./tree.ts";
import { linesOfKeys } from "../config/toml_lines.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { isRecord } from "../../src/lib/json.ts";
import { decodeText, withLineFeeds } from "../../src/lib/text_encoding.ts";

export type DocumentFormat = "yaml" | "toml" | "properties" | "json";

export const documentBytesMax = 32 * 1024 * 1024;

/** Bytes that suggest another encoding: NUL, the extra characters of Windows-1252, or a UTF-8 sequence. */
const notLatin1 = /[\0\x80-\x9f]|[\xc2-\xdf][\xa0-\xbf]|[\xe0-\xef][\xa0-\xbf]{2}/;

export interface DocumentOptions {
  /** Reads JSON as a nested document, and never looks for the output of another tool in JSON or YAML. */
  readonly flatten?: boolean;
  /** The number or name of one document in a YAML stream, or the number of one Spring profile. */
  readonly document?: string | undefined;
}

/** Throws USAGE and TOO_LARGE. */
export async function readDocument(
  chunks: AsyncIterable<Uint8Array>,
  form: DocumentFormat,
  options: DocumentOptions,
): Promise<FlatDocument & { readonly note?: string }> {
  const bytes = await readAllBytes(chunks);
  const decoded = decodeText(bytes);
  if (!decoded.ok) {
    const latin1 = bytes.toString("latin1");
    if (form !== "properties" || notLatin1.test(latin1)) throw badDocument(decoded.reason);
    const note = "the file is not UTF-8, so it was read as ISO-8859-1, as in Java";
    return { ...(await readProperties(withLineFeeds(latin1), options.document)), note };
  }
  const text = withLineFeeds(decoded.text).replaceAll("\n\uFEFF", "\n"); // the byte-order mark of a concatenated file
  switch (form) {
    case "yaml":
      return (await import("./yaml_pairs.ts")).readYaml(text, options.flatten !== true, options.document);
    case "toml":
      return readToml(text);
    case "properties":
      return readProperties(text, options.document);
    case "json":
      return readNestedJson(text);
  }
}

async function readAllBytes(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    parts.push(chunk);
    bytes += chunk.length;
    if (bytes <= documentBytesMax) continue;
    throw new ProaError("TOO_LARGE", `Cannot import the document: it has more than ${documentBytesMax} bytes`, {
      hint: "split it, or use JSON lines or CSV, which have no limit",
    });
  }
  return Buffer.concat(parts);
}

async function readNestedJson(content: string): Promise<FlatDocument> {
  const { text } = parseStrict(content, 1) ?? (await parseWithComments(content, 1));
  const lineOf = (key: string): number => {
    let found = 0;
    for (const { path, line } of namesIn(text, 1)) if (path.join("/") === key) found = line;
    return found;
  };
  return flatten(parseKeepingDigits(text), { first: text.slice(0, text.search(/\S/)).split("\n").length, lineOf });
}

const tomlTime = /(?:\d{4}-\d\d-\d\d[T ])?\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)?/gi;

async function readToml(text: string): Promise<FlatDocument> {
  const { parse, TomlDate, TomlError } = await import("smol-toml");
  // The parser truncates times to milliseconds, so finer times are looked up in the text.
  const spellings = new Map<string, readonly string[]>();
  for (const time of new Set(text.match(tomlTime))) {
    const date = new TomlDate(time);
    if (date.isValid()) spellings.set(date.toISOString(), [...(spellings.get(date.toISOString()) ?? []), time]);
  }
  const timeText = (date: Date): string => {
    const all = spellings.get(date.toISOString()) ?? [];
    const precise = all.find((time) => /\.\d{4}/.test(time));
    if (precise !== undefined && all.length > 1)
      throw badLine(
        text.slice(0, text.indexOf(precise)).split("\n").length,
        `the times ${all.join(" and ")} differ by less than a millisecond`,
        "put quotes around them",
      );
    return precise ?? date.toISOString().replace(".000", "");
  };
  const lineOf = (key: string): number =>
    [...linesOfKeys(text)].findLast(([path]) => path.replaceAll(".", "/") === key.replaceAll(".", "/"))?.[1] ?? 0;
  try {
    const marked = withInvalidDatesMarked(text);
    if (marked !== text) parse(marked, { integersAsBigInt: true });
    return flatten(withLiterals(parse(text, { integersAsBigInt: true }), timeText), { first: 1, lineOf });
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    throw badLine(
      error.line,
      error.message.split("\n")[0] ?? "",
      "if the file is not TOML, name its format with --from",
    );
  }
}

/**
 * The parser rolls February 30 and the hour 24 over to a later day. This replaces them with a month or hour that it
 * rejects, so that parsing fails only where they are values, and not in strings, keys or comments.
 */
function withInvalidDatesMarked(text: string): string {
  return text
    .replace(/(\d{4})-(0[1-9]|1[0-2])-(29|3[01])/g, (date, year: string, month: string, day: string) =>
      new Date(date).getUTCDate() === Number(day) ? date : `${year}-${Number(month) + 80}-${day}`,
    )
    .replace(/(?<![\d:])24(?=:00)/g, "94");
}

function withLiterals(value: unknown, timeText: (date: Date) => string): unknown {
  if (value instanceof Date) return new Literal(timeText(value));
  if (typeof value === "bigint") return new Literal(String(value));
  if (typeof value === "number")
    return new Literal(
      String(value)
        .replace(/^-?\d+$/, "$&.0")
        .replace("Infinity", "inf")
        .toLowerCase(),
    );
  if (Array.isArray(value)) return value.map((element) => withLiterals(element, timeText));
  return isRecord(value)
    ? new Map(Object.entries(value).map(([name, member]) => [name, withLiterals(member, timeText)]))
    : value;
}

async function readProperties(text: string, wanted: string | undefined): Promise<FlatDocument> {
  const { default: properties } = await import("dot-properties");
  const pairs: Pair[] = [];
  let [line, counted] = [1, 0];
  // Spring separates the documents of profiles by #---. Merging them would give every key the last profile's value.
  const documentOf = new Map<string, number>();
  let document = 1;
  for (const node of properties.parseLines(text, true)) {
    if (node instanceof properties.Comment && /^[#!]---\s*$/.test(node.comment)) document++;
    if (!(node instanceof properties.Pair) || (wanted !== undefined && Number(wanted) !== document)) continue;
    const [start, , , end] = node.range;
    line += text.slice(counted, start).split("\n").length - 1;
    counted = start;
    // Java rejects a malformed \u escape; the parser would drop its backslash.
    if (/\\u(?![0-9a-fA-F]{4})/.test(text.slice(start, end).replaceAll("\\\\", "")))
      throw badLine(line, "\\u must be followed by four hexadecimal digits", "write a backslash twice");
    if ((documentOf.get(node.key) ?? document) !== document)
      throw badLine(line, `a later document, after #---, sets ${node.key} again`, "select one with --document NUMBER");
    documentOf.set(node.key, document);
    pairs.push(pairOf({ key: node.key, value: node.value }, line));
  }
  if (wanted !== undefined && !(/^[1-9]\d*$/.test(wanted) && Number(wanted) <= document))
    throw badLine(0, `the input has no document ${wanted}`, `--document takes a number from 1 to ${document}`);
  return { pairs, nulls: [] };
}
