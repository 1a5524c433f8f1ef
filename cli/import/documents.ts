/** Reads the formats that are parsed as a whole: YAML, TOML, INI, Java properties and nested JSON. */
import { parseStrict, parseWithComments, readNestedJson } from "./json_text.ts";
import { LeaseMarks } from "./lease_marks.ts";
import { comparedBytesMax, rivalNotes } from "./rival_formats.ts";
import { badDocument, type FlatDocument } from "./tree.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { decodeText, withLineFeeds } from "../../src/lib/text_encoding.ts";
import type { DocumentFormat } from "./formats.ts";
import { runInterruptibly } from "../process/stop_signals.ts";

export const documentBytesMax = 32 * 1024 * 1024;

/** Bytes that suggest another encoding: NUL, the extra characters of Windows-1252, or a UTF-8 sequence. */
const notLatin1 = /[\0\x80-\x9f]|[\xc2-\xdf][\xa0-\xbf]|[\xe0-\xef][\xa0-\xbf]{2}/;

export interface DocumentOptions {
  /** The path of the file. */
  readonly file?: string;
  /** Reads JSON as a nested document, and never looks for the output of another tool in JSON or YAML. */
  readonly flatten?: boolean;
  /** The number or name of one document in a YAML stream, or the number of one Spring profile. */
  readonly document?: string | undefined;
  /** Whether only the content suggests YAML. */
  readonly isGuess?: boolean;
}

/** "sections" is TOML or INI, as the content decides. Throws USAGE and TOO_LARGE. */
export async function readDocument(
  chunks: AsyncIterable<Uint8Array>,
  form: DocumentFormat | "sections",
  options: DocumentOptions,
): Promise<FlatDocument & { readonly form: DocumentFormat }> {
  const bytes = await readAllBytes(chunks);
  const decoded = decodeText(bytes);
  if (!decoded.ok) {
    const latin1 = bytes.toString("latin1");
    if (form !== "properties" || notLatin1.test(latin1)) throw badDocument(decoded.reason);
    const note = "the file is not UTF-8, so it was read as ISO-8859-1, as in Java";
    return { ...(await readText(withLineFeeds(latin1), form, options)), form, notes: [note] };
  }
  const text = withLineFeeds(decoded.text).replaceAll("\n\uFEFF", "\n"); // the byte-order mark of a concatenated file
  if (form !== "sections") return { ...(await readText(text, form, options)), form };
  const { readTomlOrIni } = await import("./toml_or_ini.ts");
  return runInterruptibly(() => readTomlOrIni(text, options.file ?? "-"));
}

async function readText(text: string, form: DocumentFormat, options: DocumentOptions): Promise<FlatDocument> {
  switch (form) {
    case "yaml": {
      const { readYaml } = await import("./yaml_pairs.ts");
      const document = await runInterruptibly(() => readYaml(text, options.flatten !== true, options.document));
      const isCompared = options.isGuess === true && text.length <= comparedBytesMax;
      const notes = [...(isCompared ? await rivalNotes(text, form, document.pairs) : []), ...(document.notes ?? [])];
      return { ...document, notes, pairs: document.pairs.map(new LeaseMarks().readComments(text).apply) };
    }
    case "toml": {
      const { readToml } = await import("./toml_pairs.ts");
      return runInterruptibly(() => readToml(text));
    }
    case "ini": {
      const { readIni } = await import("./ini_pairs.ts");
      return runInterruptibly(() => readIni(text, options.file));
    }
    case "properties": {
      const { readProperties } = await import("./properties_pairs.ts");
      return runInterruptibly(() => readProperties(text, options.document));
    }
    case "json": {
      const strict = parseStrict(text, 1) ?? (await parseWithComments(text, 1));
      return runInterruptibly(() => readNestedJson(strict, 1));
    }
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
