/** Decides between TOML and INI for input with sections. Many INI files are valid TOML, with other values. */
import { hasIniName } from "./detection.ts";
import { readIni, type IniDocument, type IniEntry } from "./ini_pairs.ts";
import { shortList } from "./pair.ts";
import { differenceNotes } from "./rival_formats.ts";
import { readToml } from "./toml_pairs.ts";
import { badDocument, type FlatDocument } from "./tree.ts";
import { utf8Text } from "../../src/lib/key_text.ts";
import { unlessFailed } from "../../src/lib/errors.ts";

/** An array of tables, a multi-line string or a multi-line array. */
const tomlSyntax = /^[ \t]*\[\[|^[\w \t."-]+=[ \t]*(?:"""|'''|\[[ \t]*$)/m;
/** An array of strings or an inline table, which INI files seldom have. */
const tomlValue = /^(?:\[\s*["'{[]|\{\s*[\w.-]+\s*=)/;

/** Reads valid TOML as TOML, unless the file is named as INI. Throws USAGE, also if a value depends on the choice. */
export function readTomlOrIni(text: string, file: string): FlatDocument & { readonly form: "toml" | "ini" } {
  const ini = unlessFailed(() => readIni(text, file));
  if (ini !== null && hasIniName(file)) return { ...ini, form: "ini" };
  if (tomlSyntax.test(text)) return { ...readToml(text), form: "toml" };
  const toml = unlessFailed(() => readToml(text));
  if (toml === null) {
    const { notes = [], ...document } = ini ?? readIni(text, file);
    const mayBeToml = document.entries.some(({ value, isQuoted }) => isQuoted || tomlValue.test(value));
    const note = "the input is not valid TOML, so it was read as INI; --from toml shows the error";
    return { ...document, form: "ini", notes: mayBeToml ? [...notes, note] : notes };
  }
  const lines = ini === null ? [] : rewrittenEntries(ini, toml).map(({ line }) => line);
  if (lines.length === 0) {
    const mayBeIni = ini !== null && !ini.entries.some(({ value }) => tomlValue.test(value));
    const notes = mayBeIni ? differenceNotes({ ...toml, form: "toml" }, { ...ini, form: "ini" }) : [];
    return { ...toml, form: "toml", notes };
  }
  throw badDocument(
    `its format is ambiguous, and INI and TOML give different values for line ${shortList(lines)}`,
  ).with({
    hint: "add --from ini to keep the values as written, or --from toml to convert numbers, dates and escapes",
  });
}

/** The numbers, dates, lists and backslashes that TOML does not store as written. */
function rewrittenEntries(ini: IniDocument, toml: FlatDocument): readonly IniEntry[] {
  const pathOf = (key: string): string => key.replace(/["'\s]/g, "").replaceAll(".", "/");
  const values = new Map(toml.pairs.map(({ command }) => [pathOf(utf8Text(command.key) ?? ""), command.value]));
  return ini.entries.filter(({ key, value, isQuoted }) => {
    const stored = utf8Text(values.get(pathOf(key)) ?? new Uint8Array());
    if (isQuoted) return value.includes("\\") && stored !== value;
    if (/^\[\s*[-+\d][^"']*$/.test(value)) return stored !== value.replace(/\s+|,(?=\s*\])/g, "");
    return /^[-+\d]/.test(value) && stored !== value;
  });
}
