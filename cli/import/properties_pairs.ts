/** Reads Java properties. */
// Bun wraps a dynamic import of CommonJS in `(m) => helper(m.default)`, and its minifier may also name the helper `m`.
import properties from "dot-properties";
import type { DocumentOptions } from "./formats.ts";
import { badLine, pairOf, type Pair } from "./pair.ts";
import type { FlatDocument } from "./tree.ts";

/** `options.document` is the number of one Spring profile. Throws USAGE. */
export function readProperties(text: string, { layer, ...options }: DocumentOptions): FlatDocument {
  if (layer !== undefined) layer.hasIgnoredDocument = options.document !== "1" && !/^[ \t]*[#!]---\s*$/m.test(text);
  const wanted = layer?.hasIgnoredDocument === true ? undefined : options.document;
  const pairs: Pair[] = [];
  let line = 1;
  let counted = 0;
  // Spring separates the documents of profiles by #---. Merging them would give every key the last profile's value.
  const documentOf = new Map<string, number>();
  let document = 1;
  for (const node of properties.parseLines(text, true)) {
    if (node instanceof properties.Comment && /^[#!]---\s*$/.test(node.comment)) document++;
    if (!(node instanceof properties.Pair) || (wanted !== undefined && Number(wanted) !== document)) continue;
    const [start, keyEnd, , end] = node.range;
    line += text.slice(counted, start).split("\n").length - 1;
    counted = start;
    const written = text.slice(start, end).replaceAll("\\\\", "");
    // Java rejects a malformed \u escape; the parser would drop its backslash.
    if (/\\u(?![0-9a-fA-F]{4})/.test(written))
      throw badLine(line, "\\u must be followed by four hexadecimal digits", "write a backslash twice");
    if ((documentOf.get(node.key) ?? document) !== document)
      throw badLine(line, "a later document, after #---, sets its key again", "select one with --document NUMBER");
    if (/\\(?![tnrfu])[\w.]|\b[A-Za-z]:\\[tnrf]/.test(written))
      throw badLine(
        line,
        "Java would drop the backslash of what looks like a path or a pattern",
        "write a backslash twice",
      );
    documentOf.set(node.key, document);
    // As in INI, a name without a delimiter has the empty value.
    const isBlank = node.value === "" && keyEnd < end;
    pairs.push({ ...pairOf({ key: node.key, value: node.value }, line), isBlank });
  }
  if (wanted !== undefined && !(/^[1-9]\d*$/.test(wanted) && Number(wanted) <= document))
    throw badLine(0, `the input has no document ${wanted}`, `--document takes a number from 1 to ${document}`);
  return { pairs, nulls: [] };
}
