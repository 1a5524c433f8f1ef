/** Reads the formats that are parsed as a whole: YAML, TOML, INI, Java properties and nested JSON. */
import { Budget } from "./expanded_size.ts";
import { parseStrict, parseWithComments, readNestedJson } from "./json_text.ts";
import { LeaseMarks } from "./lease_marks.ts";
import type { Pair } from "./pair.ts";
import { badDocument, type FlatDocument } from "./tree.ts";
import { unlessFailed } from "../../src/lib/errors.ts";
import { withLineFeeds } from "../../src/lib/text/text_encoding.ts";
import { keyText } from "../../src/wire/mod.ts";
import type { DocumentFormat, DocumentOptions, Source } from "./formats.ts";
import { runInterruptibly } from "../process/stop_signals.ts";

export { documentBytesMax } from "./expanded_size.ts";

/** "sections" is TOML or INI, as the content decides. Throws USAGE and TOO_LARGE. */
export async function documentSource(
  chunks: AsyncIterable<string>,
  from: DocumentFormat | "sections",
  { budget = new Budget(), ...options }: DocumentOptions,
): Promise<Source> {
  const parts: string[] = [];
  for await (const chunk of chunks) {
    budget.spend("text", Buffer.byteLength(chunk));
    parts.push(chunk);
  }
  const text = withLineFeeds(parts.join(""));
  const form = from === "sections" ? await formatOfSections(text, options) : from;
  const { pairs, ...document } = await readText(text, form, { ...options, budget });
  return { ...document, form, titleLines: 0, pairs: () => [pairs] };
}

/** An array of tables, an inline table, or a string or array of several lines. */
const onlyToml = /^[ \t]*\[\[|^[\w \t."-]+=[ \t]*(?:"""|'''|\[[^\]\n]*$|(?:\[ *)?\{ *[\w.-]+ *=)/m;

/** Many INI files are valid TOML with other values or types. Throws USAGE for those. */
async function formatOfSections(text: string, { file, recordsTypes }: DocumentOptions): Promise<"toml" | "ini"> {
  if (onlyToml.test(text)) return "toml";
  const [{ readToml }, { readIni }] = await Promise.all([import("./toml_pairs.ts"), import("./ini_pairs.ts")]);
  const toml = await runInterruptibly(() => unlessFailed(() => readToml(text)));
  if (toml === null) return "ini";
  const textOf = ({ command: { key, value } }: Pair): string =>
    JSON.stringify([
      keyText(key),
      keyText(value).replace(/^\[.*/s, (list) => list.replace(/\s|,\s*(?=\])/g, "").replaceAll("'", '"')),
    ]);
  const ini = new Set(unlessFailed(() => readIni(text, file))?.pairs.map(textOf));
  const isAlike = toml.pairs.every((pair) => ini.has(textOf(pair)));
  if (isAlike && recordsTypes !== true) return "toml";
  if (isAlike && toml.pairs.every(({ command }) => command.type?.type === "string")) return "ini"; // claims no type
  throw badDocument("its format is ambiguous, and INI and TOML give different values or types").with({
    hint: "add --from ini to keep names and values as text, or --from toml to nest dotted names and read numbers, booleans, lists and escapes",
  });
}

async function readText(text: string, form: DocumentFormat, options: DocumentOptions): Promise<FlatDocument> {
  const { budget } = options;
  switch (form) {
    case "yaml": {
      const { readYaml } = await import("./yaml_pairs.ts");
      const document = await runInterruptibly(() => readYaml(text, options));
      return { ...document, pairs: document.pairs.map(new LeaseMarks().readComments(text).apply) };
    }
    case "toml": {
      const { readToml } = await import("./toml_pairs.ts");
      return runInterruptibly(() => readToml(text, budget));
    }
    case "ini": {
      const { readIni } = await import("./ini_pairs.ts");
      return runInterruptibly(() => readIni(text, options.file, budget));
    }
    case "properties": {
      const { readProperties } = await import("./properties_pairs.ts");
      return runInterruptibly(() => readProperties(text, options));
    }
    case "json": {
      const strict = parseStrict(text, 1) ?? parseWithComments(text, 1);
      return runInterruptibly(() => readNestedJson(strict, 1, budget));
    }
  }
}
