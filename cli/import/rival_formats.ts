/** Reads input of a guessed format in the other formats that it may have, and names those that give another result. */
import type { ImportFormat } from "./formats.ts";
import { type Pair, shortList } from "./pair.ts";
import type { FlatDocument } from "./tree.ts";
import { unlessFailed } from "../../src/lib/errors.ts";
import { keyText } from "../../src/wire/mod.ts";

/** How much of the input is compared, because each reading is held in memory. Bytes. */
export const comparedBytesMax = 1024 * 1024;

type Rival = "toml" | "ini" | "properties";

/** `pairs` are the keys of `text` as `guess`. Returns no note if all plausible readings agree. */
export async function rivalNotes(text: string, guess: ImportFormat, pairs: readonly Pair[]): Promise<string[]> {
  const lines = text.split("\n").filter((line) => !/^\s*(?:#|$)/.test(line));
  if (lines.length === 0) return [];
  // Almost any text is valid as INI or properties. Valid TOML is no accident, so it rules out those two.
  const toml = guess === "env" ? await readAs("toml", text) : null;
  const rivals = toml === null ? lenientRivals(lines, guess) : (["toml"] as const);
  const notes: string[] = [];
  for (const rival of rivals) {
    const other = toml ?? (await readAs(rival, text));
    if (other === null) continue;
    for (const note of differenceNotes({ form: guess, pairs }, { form: rival, pairs: other.pairs })) notes.push(note);
  }
  return notes;
}

interface Reading {
  readonly form: ImportFormat;
  readonly pairs: readonly Pair[];
}

/** The note that names the keys of `chosen` that `other` lacks or gives another value; none if the readings agree. */
export function differenceNotes(chosen: Reading, other: Reading): string[] {
  const ours = valuesOf(chosen);
  const theirs = valuesOf(other);
  const differing = [...ours].filter(([key, value]) => theirs.get(key) !== value).map(([key]) => key);
  const lineOf = new Map(chosen.pairs.map(({ command, line }) => [keyText(command.key), line]));
  const places = differing.map((key) => {
    const line = lineOf.get(key) ?? 0;
    return line === 0 ? Buffer.from(key, "latin1").toString() : `line ${line}`;
  });
  if (places.length === 0 && ours.size === theirs.size) return [];
  const where = places.length === 0 ? "" : `: ${shortList(places)}`;
  return [`the input was read as ${chosen.form}, but --from ${other.form} gives other keys or values${where}`];
}

function valuesOf({ pairs }: Reading): ReadonlyMap<string, string> {
  return new Map(pairs.map(({ command }) => [keyText(command.key), Buffer.from(command.value).toString("latin1")]));
}

/** A line of YAML that uses no quotes, lists, nulls or comments. */
const plainEntry = /^[\w.-]+:\s+(?!null\s*$)[^\s"'[{|>&*!~#](?!.*\s#\s)/;

function lenientRivals(lines: readonly string[], guess: ImportFormat): readonly Rival[] {
  if (guess === "env") {
    // Upper-case names and `export` identify variables.
    const hasSettingName = lines.some((line) => /^\s*[\w.-]*[a-z.][\w.-]*\s*=/.test(line.slice(0, 256)));
    return hasSettingName && !lines.some((line) => /^\s*export\s/.test(line)) ? ["properties", "ini"] : [];
  }
  const isFlat = lines.every((line) => /^[\w.-]+:\s+\S/.test(line));
  const hasDottedName = lines.some((line) => /^[\w-]+\./.test(line));
  return isFlat && (hasDottedName || lines.every((line) => plainEntry.test(line))) ? ["properties"] : [];
}

async function readAs(rival: Rival, text: string): Promise<FlatDocument | null> {
  switch (rival) {
    case "toml": {
      const { readToml } = await import("./toml_pairs.ts");
      return unlessFailed(() => readToml(text));
    }
    case "ini": {
      const { readIni } = await import("./ini_pairs.ts");
      return unlessFailed(() => readIni(text));
    }
    case "properties": {
      const { readProperties } = await import("./properties_pairs.ts");
      return unlessFailed(() => readProperties(text, undefined));
    }
  }
}
