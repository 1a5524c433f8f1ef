/** Decides between TOML and INI for input with sections. Many INI files are valid TOML, with other values. */
import { hasIniName } from "./detection.ts";
import { readIni, type IniDocument, type IniEntry } from "./ini_pairs.ts";
import { readToml } from "./toml_pairs.ts";
import type { FlatDocument } from "./tree.ts";
import { windowsPath } from "../input/escaped_field.ts";
import { utf8Text } from "../../src/client/keys/key_text.ts";
import { ProaError } from "../../src/lib/errors.ts";

/** An array of tables, a multi-line string or a multi-line array. */
const tomlSyntax = /^[ \t]*\[\[|^[\w \t."-]+=[ \t]*(?:"""|'''|\[[ \t]*$)/m;
/** An array of strings or an inline table, which INI files seldom have. */
const tomlValue = /^(?:\[\s*["'{[]|\{\s*[\w.-]+\s*=)/;

/** Reads valid TOML as TOML, unless the file is named as INI or TOML changes a value of a file that may be INI. Throws USAGE. */
export function readTomlOrIni(text: string, file: string): FlatDocument & { readonly form: "toml" | "ini" } {
  const ini = unlessRejected(() => readIni(text));
  if (ini !== null && hasIniName(file)) return { ...ini, form: "ini" };
  if (tomlSyntax.test(text)) return { ...readToml(text), form: "toml" };
  const toml = unlessRejected(() => readToml(text));
  if (toml === null) return { ...(ini ?? readIni(text)), form: "ini" };
  const changed = ini === null ? undefined : firstChanged(ini, toml);
  if (ini === null || changed === undefined) return { ...toml, form: "toml" };
  if (!ini.entries.some(({ value, isQuoted }) => !isQuoted && tomlValue.test(value))) return { ...ini, form: "ini" };
  const note = `the input was read as TOML, which rewrites the value of line ${changed.line}; --from ini keeps it`;
  return { ...toml, form: "toml", notes: [note] };
}

/** The first number, date, list or Windows path that TOML does not store as written. */
function firstChanged(ini: IniDocument, toml: FlatDocument): IniEntry | undefined {
  const pathOf = (key: string): string => key.replace(/["'\s]/g, "").replaceAll(".", "/");
  const values = new Map(toml.pairs.map(({ command }) => [pathOf(utf8Text(command.key) ?? ""), command.value]));
  return ini.entries.find(({ key, value, isQuoted }) => {
    const stored = utf8Text(values.get(pathOf(key)) ?? new Uint8Array());
    if (isQuoted) return windowsPath.test(value) && stored !== value;
    if (/^\[[-+\d]/.test(value)) return stored !== value.replace(/\s+|,(?=\s*\])/g, "");
    return /^[-+\d]/.test(value) && stored !== value;
  });
}

function unlessRejected<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    return null;
  }
}
