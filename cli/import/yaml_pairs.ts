/** Reads YAML. Scalars keep the text that they were written with, so `007` and `1.10` stay as they are. */
import { isScalar, LineCounter, parseAllDocuments, visit, type Document } from "yaml";
import { wrappedRecords } from "./other_tools.ts";
import { badLine, pairOf } from "./pair.ts";
import { badDocument, flatten, Literal, valueText, type FlatDocument } from "./tree.ts";

/** With `unwraps`, a Kubernetes ConfigMap or Secret gives its data. Throws USAGE. */
export function readYaml(text: string, unwraps: boolean): FlatDocument {
  const lineCounter = new LineCounter();
  const lineAt = (offset = 0): number => lineCounter.linePos(offset).line;
  // The parser's own check for duplicate names takes quadratic time.
  const all = parseAllDocuments(text, { lineCounter, merge: true, uniqueKeys: false, prettyErrors: false });
  const [issue] = all.flatMap(({ errors, warnings }) => [...errors, ...warnings]);
  if (issue !== undefined) throw badLine(lineAt(issue.pos[0]), `invalid YAML: ${issue.message}`);
  const [document, second] = all.filter(({ contents }) => !isScalar(contents) || contents.value !== null);
  if (second !== undefined)
    throw badLine(lineAt(second.range[0]), "a second YAML document begins", "import one document at a time");
  if (document === undefined) return flatten(null);
  keepLiterals(document, lineAt);
  const tree = resolveDocument(document);
  const isWrapped =
    unwraps && document.has("apiVersion") && /^(?:ConfigMap|Secret|List)$/.test(String(document.get("kind")));
  const records = isWrapped ? wrappedRecords(JSON.parse(valueText(tree)) as Record<string, unknown>, 1) : null;
  return records === null ? flatten(tree) : { pairs: records.map((record) => pairOf(record, 0)), nulls: [] };
}

function keepLiterals(document: Document, lineAt: (offset?: number) => number): void {
  visit(document, {
    Map(_position, map) {
      const names = new Set<string | undefined>();
      for (const { key } of map.items) {
        if (!isScalar(key))
          throw badLine(
            lineAt(map.range?.[0]),
            "a name must be a scalar",
            "put quotes around a value that begins with {{",
          );
        if (typeof key.value === "symbol") continue; // the merge key, <<
        if (names.has(key.source))
          throw badLine(lineAt(key.range?.[0]), `the name ${JSON.stringify(key.source)} appears twice`);
        names.add(key.source);
      }
    },
    Scalar(position, scalar) {
      const { value, source = "" } = scalar;
      const isConverted = typeof value === "number" || typeof value === "boolean" || value instanceof Date;
      if (position === "key" && typeof value !== "symbol") scalar.value = source;
      else if (isConverted) scalar.value = new Literal(source);
    },
  });
}

function resolveDocument(document: Document): unknown {
  try {
    return document.toJS({ mapAsMap: true, maxAliasCount: 10_000 });
  } catch (error) {
    throw badDocument(error instanceof Error ? error.message : String(error)); // a bad alias or merge
  }
}
