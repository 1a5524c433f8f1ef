/** Reads a file of any form that an import takes, and recognises the form by how the file begins. */
import { EnvReader, isAssignment } from "./env_pairs.ts";
import { JsonReader } from "./json_pairs.ts";
import type { JsonForm } from "./json_pairs.ts";
import { JsonSplitter } from "./json_splitter.ts";
import type { JsonPiece } from "./json_splitter.ts";
import { badLine } from "./pair.ts";
import type { Pair } from "./pair.ts";
import { layoutOf } from "./table_layout.ts";
import type { Separator } from "./table_layout.ts";
import { pairsOfTable } from "./table_pairs.ts";
import { linesIn } from "../input/line_reader.ts";
import { textIn } from "../input/text_chunks.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { notUtf8 } from "../../src/lib/text_encoding.ts";

export const forms = ["proa", "etcd", "consul", "json", "csv", "tsv", "env"] as const;
export type Form = (typeof forms)[number];
type Chunks = AsyncGenerator<Uint8Array, void, void>;

/** How much is looked at to tell the form of a file. Bytes. */
const headBytes = 64 * 1024;

/** A file whose form is known. */
export interface Source {
  /** What it is, as far as it has been read. */
  readonly form: Form;
  /** Lines above the header of a table, which hold no keys. */
  readonly titleLines: number;
  /** All keys, in their order. Throws USAGE. */
  pairs(): AsyncGenerator<readonly Pair[], void, void>;
}

/** The file that `chunks` are, in UTF-8. `from` null: its form is recognised. Throws USAGE for one that is not known. */
export async function sourceOf(chunks: Chunks, from: Form | null): Promise<Source> {
  const { head, all } = await withHead(chunks);
  const text = new TextDecoder().decode(head);
  if (from === null ? /^\s*(?:[[{]|$)/.test(text) : isJsonForm(from)) {
    return new JsonSource(all, from !== null && isJsonForm(from) ? from : null);
  }
  const first = text.split(/[\r\n]+/).find((line) => !/^\s*(?:#|$)/.test(line)) ?? "";
  // A value may hold what looks like a header. Excel writes sep=; above a table.
  const isEnv = from === "env" || (from === null && isAssignment(first) && !/^"?sep=.?"?$/i.test(first));
  const layout = isEnv ? null : layoutOf(text, separatorsOf(from));
  if (layout !== null) {
    const form = layout.separator === "\t" ? "tsv" : "csv";
    const table = (): AsyncGenerator<readonly Pair[], void, void> =>
      pairsOfTable(textIn(all, layout.start), layout, from !== null);
    return { form, titleLines: layout.headerLine - 1, pairs: table };
  }
  if (isEnv) return { form: "env", titleLines: 0, pairs: () => pairsOfEnv(all) };
  if (first.includes("\uFFFD"))
    throw badLine(text.split("\n").findIndex((line) => line.includes("\uFFFD")) + 1, `it ${notUtf8}`);
  throw unknownForm(first, from);
}

class JsonSource implements Source {
  readonly titleLines = 0;
  private readonly reader: JsonReader;
  private readonly splitter: JsonSplitter;

  constructor(
    private readonly chunks: Chunks,
    from: JsonForm | null,
  ) {
    this.reader = new JsonReader(from);
    this.splitter = new JsonSplitter(from !== "json");
  }

  get form(): Form {
    return this.reader.form;
  }

  async *pairs(): AsyncGenerator<readonly Pair[], void, void> {
    let keys = 0;
    const read = (pieces: readonly JsonPiece[]): readonly Pair[] => {
      const pairs = pieces.flatMap((piece) => this.reader.push(piece));
      keys += pairs.length;
      return pairs;
    };
    for await (const chunk of this.chunks) yield read(this.splitter.push(chunk));
    yield read(this.splitter.finish());
    yield this.reader.finish(keys);
  }
}

function separatorsOf(from: Form | null): readonly Separator[] | undefined {
  if (from === "tsv") return ["\t"];
  return from === "csv" ? [",", ";", "|"] : undefined;
}

function isJsonForm(form: Form): form is JsonForm {
  return form === "proa" || form === "etcd" || form === "consul" || form === "json";
}

/** What to do instead about texts that are known by their first line. */
const remedies: readonly (readonly [RegExp, string])[] = [
  [/^(?:put|get|del)[ \t]/, "proa kv batch runs such lines"],
  [/^"ClusterID" *:/, 'etcdctl get --prefix "" -w json writes what can be imported'],
  [/^\d+\) |^\*\d+$|^SET /, "redis-cli --json writes what can be imported; see docs/guides/importing.md"],
  [/^apiVersion:/, "kubectl get -o json writes what can be imported"],
  [/^</, "it is a page of a web server, perhaps with an error"],
];

function unknownForm(first: string, from: Form | null): ProaError {
  const shown = JSON.stringify(first.slice(0, 40));
  if (from !== null) {
    return new ProaError("USAGE", `Cannot import the table: no column of its first lines is called key`, {
      hint: `it begins with ${shown}; a header names the columns, such as key and value, with ${from === "tsv" ? "tabs" : "commas or semicolons"} between`,
    });
  }
  const hint =
    remedies.find(([form]) => form.test(first))?.[1] ??
    "call the columns of a table key and value; where it has no header: (echo key,value; cat FILE) | proa kv import";
  return new ProaError(
    "USAGE",
    `Cannot import line 1: it is no JSON object, no header of a table and no NAME=VALUE: ${shown}`,
    { hint },
  );
}

/** What comes first of `chunks`, enough to tell the form, and all of them. */
async function withHead(chunks: Chunks): Promise<{ readonly head: Uint8Array; readonly all: Chunks }> {
  let head: Uint8Array = new Uint8Array();
  while (head.length < headBytes && !/^\s*[[{]/.test(new TextDecoder().decode(head.subarray(0, 64)))) {
    const next = await chunks.next();
    if (next.done === true) break;
    head = Buffer.concat([head, next.value]);
  }
  async function* all(): Chunks {
    yield head;
    yield* chunks;
  }
  return { head, all: all() };
}

async function* pairsOfEnv(chunks: Chunks): AsyncGenerator<readonly Pair[], void, void> {
  const reader = new EnvReader();
  for await (const lines of linesIn(chunks)) yield lines.flatMap((line) => reader.push(line) ?? []);
  reader.finish();
}
