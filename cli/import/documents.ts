/** Reads the formats that are parsed as a whole: YAML, TOML, Java properties and nested JSON. */
import { parseKeepingDigits } from "./json_text.ts";
import { badLine, pairOf } from "./pair.ts";
import type { Pair } from "./pair.ts";
import { badDocument, flatten, Literal } from "./tree.ts";
import type { Flattened } from "./tree.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { isRecord, readJsonText, repeatedName } from "../../src/lib/json.ts";
import { decodeText, withLineFeeds } from "../../src/lib/text_encoding.ts";

export type DocumentForm = "yaml" | "toml" | "properties" | "json";

export const documentBytesMax = 32 * 1024 * 1024;

/** `isPlain`: the document is not checked for being a Kubernetes object. Throws USAGE and TOO_LARGE. */
export async function readDocument(
  chunks: AsyncIterable<Uint8Array>,
  form: DocumentForm,
  isPlain: boolean,
): Promise<Flattened> {
  const text = await wholeText(chunks);
  switch (form) {
    case "yaml":
      return (await import("./yaml_pairs.ts")).readYaml(text, !isPlain);
    case "toml":
      return readToml(text);
    case "properties":
      return readProperties(text);
    case "json":
      return readNestedJson(text);
  }
}

async function wholeText(chunks: AsyncIterable<Uint8Array>): Promise<string> {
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
  const decoded = decodeText(Buffer.concat(parts));
  if (!decoded.ok) throw badDocument(decoded.reason);
  return withLineFeeds(decoded.text).replaceAll("\n\uFEFF", "\n"); // the mark of a file that was appended
}

function readNestedJson(text: string): Flattened {
  const reading = readJsonText(text);
  if (!reading.ok) throw badDocument(reading.reason);
  const repeated = repeatedName(text);
  if (repeated !== null) throw badDocument(`the name ${repeated} appears twice in one object`);
  return flatten(parseKeepingDigits(text));
}

async function readToml(text: string): Promise<Flattened> {
  const { parse, TomlError } = await import("smol-toml");
  try {
    return flatten(withLiterals(parse(text, { integersAsBigInt: true })));
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    throw badLine(
      error.line,
      error.message.split("\n")[0] ?? "",
      "if the file is not TOML, name its format with --from",
    );
  }
}

function withLiterals(value: unknown): unknown {
  if (value instanceof Date) return new Literal(value.toISOString().replace(".000", ""));
  if (typeof value === "bigint") return new Literal(String(value));
  if (typeof value === "number")
    return new Literal(
      String(value)
        .replace(/^-?\d+$/, "$&.0")
        .replace("Infinity", "inf")
        .toLowerCase(),
    );
  if (Array.isArray(value)) return value.map(withLiterals);
  return isRecord(value) ? new Map(Object.entries(value).map(([name, member]) => [name, withLiterals(member)])) : value;
}

async function readProperties(text: string): Promise<Flattened> {
  const { default: properties } = await import("dot-properties");
  const pairs: Pair[] = [];
  let [line, counted] = [1, 0];
  for (const node of properties.parseLines(text, true)) {
    if (!(node instanceof properties.Pair)) continue;
    const [start, , , end] = node.range;
    line += text.slice(counted, start).split("\n").length - 1;
    counted = start;
    // Java rejects a malformed \u escape; the parser would drop its backslash.
    if (/\\u(?![0-9a-fA-F]{4})/.test(text.slice(start, end).replaceAll("\\\\", "")))
      throw badLine(line, "\\u must be followed by four hexadecimal digits", "write a backslash twice");
    pairs.push(pairOf({ key: node.key, value: node.value }, line));
  }
  return { pairs, nulls: [] };
}
