/** Reads YAML. Scalars keep the text that they were written with, so `007` and `1.10` stay as they are. */
import {
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  parseAllDocuments,
  visit,
  type Document,
  type Node,
  type YAMLError,
  type Alias,
  Scalar,
  type ScalarTag,
} from "yaml";
import type { DocumentOptions } from "./formats.ts";
import { Budget } from "./expanded_size.ts";
import { isDataKind, splitNulls, wrappedGap, wrappedRecords } from "./other_tools.ts";
import { badLine, QuotingError, shortList } from "./pair.ts";
import { badDocument, blank, flatten, Literal, locatedPair, valueText, type FlatDocument } from "./tree.ts";
import { checkYamlSize } from "./yaml_size.ts";
import type { ProaError } from "../../src/lib/errors.ts";

/** The parser lacks `!!float 1`. Without a tag, its own integers match first. */
const wholeFloat: ScalarTag = { tag: "tag:yaml.org,2002:float", default: true, test: /^[-+]?\d+$/, resolve: Number };

/** Without `options.flatten`, a Kubernetes ConfigMap or Secret gives its data. Throws USAGE. */
export function readYaml(text: string, { budget = new Budget(), ...options }: DocumentOptions = {}): FlatDocument {
  const lineCounter = new LineCounter();
  const lineAt = (offset = 0): number => lineCounter.linePos(offset).line;
  // The parser's own check for duplicate names takes quadratic time.
  const all = parseAllDocuments(text, {
    lineCounter,
    customTags: [wholeFloat],
    merge: true,
    uniqueKeys: false,
    prettyErrors: false,
  });
  const document = selectDocument(all.filter(hasContent), options, lineAt);
  if (document === undefined) return { pairs: [], nulls: [] };
  const [issue] = [...document.errors, ...document.warnings];
  if (issue !== undefined) throw invalidYaml(lineAt(issue.pos[0]), issue);
  const first = lineAt(document.contents?.range[0]);
  const targets = aliasTargets(document, lineAt);
  checkYamlSize(document.contents, targets, budget);
  keepLiterals(document, lineAt);
  const tree = resolveDocument(document, targets);
  const isWrapped = options.flatten !== true && document.has("apiVersion") && isDataKind(document.get("kind"));
  const object = isWrapped ? (JSON.parse(valueText(tree)) as Record<string, unknown>) : {};
  const wrapped = wrappedRecords(object, first);
  const lineOf = (key: string): number => lineAt(offsetOfKey(document.contents, key) ?? document.contents?.range[0]);
  if (wrapped === null) return flatten(tree, { first, lineOf }, budget);
  const { records, nulls } = splitNulls(wrapped);
  const pairs = records.map((record) => locatedPair(record, () => lineOf(`data/${String(record["key"])}`)));
  const blanks = nulls.length === 0 ? [] : (flatten(tree, { first, lineOf }).blanks ?? []);
  const blankNames = new Set(blanks.map((path) => path.split("/").at(-1)));
  return { pairs, nulls, blanks: nulls.filter((name) => blankNames.has(name)), partial: wrappedGap(object, first) };
}

const quoteHint = "put single quotes around a value with special characters";

/** The parser's messages with these codes are fixed texts. Any other message can quote the input. */
const fixedMessages: readonly YAMLError["code"][] = [
  "BAD_INDENT",
  "BLOCK_AS_IMPLICIT_KEY",
  "BLOCK_IN_FLOW",
  "KEY_OVER_1024_CHARS",
  "MISSING_CHAR",
  "MULTILINE_IMPLICIT_KEY",
  "RESOURCE_EXHAUSTION",
  "TAB_AS_INDENT",
];

const problems: Partial<Record<YAMLError["code"], string>> = {
  TAG_RESOLVE_FAILED: "an unknown tag, or a value that does not fit its tag",
  BAD_DQ_ESCAPE: "an invalid escape sequence",
  BAD_DIRECTIVE: "an invalid directive",
  BAD_SCALAR_START: "a value begins with a reserved character",
};

function invalidYaml(line: number, { code, message }: YAMLError): ProaError {
  const error = badLine(line, `invalid YAML: ${message}`);
  if (fixedMessages.includes(code)) return error;
  return new QuotingError(
    badLine(line, `invalid YAML: ${problems[code] ?? "unexpected characters"}`, quoteHint),
    error,
  );
}

function hasContent({ contents, errors, warnings }: Document.Parsed): boolean {
  return errors.length + warnings.length > 0 || !isScalar(contents) || contents.source !== "";
}

/** The document with the number or Kubernetes name `wanted`, or else the only document. */
function selectDocument(
  documents: readonly Document.Parsed[],
  { document: wanted, layer }: DocumentOptions,
  lineAt: (offset?: number) => number,
): Document.Parsed | undefined {
  const isWanted = (document: Document, at: number): boolean => {
    if (wanted === undefined || /^\d+$/.test(wanted)) return wanted === undefined || Number(wanted) === at + 1;
    const name = objectName(document).toLowerCase();
    return name !== "" && (name === wanted.toLowerCase() || name.endsWith(`/${wanted}`));
  };
  const [only, second] = documents.filter(isWanted);
  if (second === undefined && (only !== undefined || wanted === undefined)) return only;
  if (documents.length < 2 && layer !== undefined) {
    layer.hasIgnoredDocument = true;
    return documents[0];
  }
  const labels = documents.map((document, at) => `${at + 1} ${objectName(document)}`.trim());
  const hint = `select one of the ${labels.length} documents with --document: ${shortList(labels)}`;
  if (second === undefined) throw badLine(0, `the input has no document ${wanted}`, hint);
  const reason = wanted === undefined ? "a second YAML document begins" : `a second document is called ${wanted}`;
  throw badLine(lineAt(second.range[0]), reason, hint);
}

/** `Kind/name` of a Kubernetes object; empty for any other document. */
function objectName(document: Document): string {
  const kind = document.get("kind");
  const name = document.getIn(["metadata", "name"]);
  return typeof kind === "string" && typeof name === "string" ? `${kind}/${name}` : "";
}

/** The node of each alias. Rejects invalid aliases and merges, which the parser reports without a position. */
function aliasTargets(document: Document, lineAt: (offset?: number) => number): ReadonlyMap<Alias, Node> {
  const anchors = new Map<string, Node>();
  const merges: Node[] = [];
  const targets = new Map<unknown, Node>();
  visit(document, {
    Pair(_position, { key, value }) {
      if (isScalar(key) && typeof key.value === "symbol" && isNode(value)) merges.push(value);
    },
    Value(_position, node) {
      if (node.anchor !== undefined) anchors.set(node.anchor, node);
    },
    Alias(_position, alias, ancestors) {
      const target = anchors.get(alias.source);
      if (target === undefined || ancestors.includes(target)) {
        const reason = target === undefined ? "has no anchor above it" : "is inside its own anchor";
        const line = lineAt(alias.range?.[0]);
        const error = badLine(line, `the alias *${alias.source} ${reason}`);
        throw new QuotingError(badLine(line, `an alias ${reason}`, quoteHint), error);
      }
      targets.set(alias, target);
    },
  });
  for (const merge of merges) {
    const source = targets.get(merge) ?? merge;
    if (!(isSeq(source) ? source.items : [source]).every((item) => isMap(targets.get(item) ?? item)))
      throw badLine(lineAt(merge.range?.[0]), "<< merges only mappings");
  }
  return targets as ReadonlyMap<Alias, Node>;
}

/** Where the last entry that gives `key` begins; null if the key comes from an alias. */
function offsetOfKey(node: unknown, key: string): number | null {
  let found: number | null = null;
  for (const { key: name, value } of isMap(node) ? node.items : []) {
    if (!isScalar(name) || typeof name.value !== "string") continue;
    if (name.value === key) found = name.range?.[0] ?? found;
    else if (key.startsWith(`${name.value}/`)) found = offsetOfKey(value, key.slice(name.value.length + 1)) ?? found;
  }
  return found;
}

function keepLiterals(document: Document, lineAt: (offset?: number) => number): void {
  visit(document, {
    Map(_position, map) {
      if (map.tag === "tag:yaml.org,2002:set")
        throw badLine(lineAt(map.range?.[0]), "sets are not supported", "use a list");
      const names = new Set<string | undefined>();
      let merges = 0;
      for (const item of map.items) {
        const { key } = item;
        if (!isScalar(key))
          throw badLine(
            lineAt(map.range?.[0]),
            "a name must be a scalar",
            "put quotes around a value that begins with {{",
          );
        if (typeof key.value === "symbol") {
          if (++merges === 1) continue;
          throw badLine(
            lineAt(key.range?.[0]),
            "parsers disagree about a second << in one mapping",
            "write <<: [*first, *second]",
          );
        }
        // Such a name is usually the rest of a value with a comma, so it may be a secret.
        if (map.flow === true && item.value === null)
          throw badLine(
            lineAt(key.range?.[0]),
            'an entry inside { } lacks ": "',
            "put a space after its colon, or single quotes around a value with a comma",
          );
        if (names.has(key.source))
          throw badLine(lineAt(key.range?.[0]), `the name ${JSON.stringify(key.source)} appears twice`);
        names.add(key.source);
        item.value ??= new Scalar(null); // "? name" has no node for its value
      }
    },
    Scalar(position, scalar) {
      const { value, source = "" } = scalar;
      if (position === "key" && typeof value !== "symbol") scalar.value = source;
      else if (typeof value === "boolean") scalar.value = new Literal(source, "boolean");
      else if (typeof value === "number") scalar.value = new Literal(source, "number");
      else if (value instanceof Date) scalar.value = new Literal(source, "text");
      else if (value === null && source === "" && scalar.tag === undefined) scalar.value = blank;
    },
  });
}

/** The size of the document has been checked, so the parser's own estimate of its aliases is turned off. */
function resolveDocument(document: Document, targets: ReadonlyMap<Alias, Node>): unknown {
  // The parser would search all earlier anchors and aliases for each alias, which takes quadratic time.
  for (const [alias, target] of targets) {
    const resolve = alias.resolve.bind(alias);
    alias.resolve = (_document, context) => resolve(document, context && { ...context, aliasResolveCache: [target] });
  }
  try {
    return document.toJS({ mapAsMap: true, maxAliasCount: -1 });
  } catch (error) {
    throw badDocument(error instanceof Error ? error.message : String(error));
  }
}
