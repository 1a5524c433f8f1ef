/** Recognizes a format by the name or the first lines of a file, without parsing it. */
import type { ImportFormat, JsonFormat } from "./formats.ts";
import { isAssignment } from "./env_pairs.ts";
import { readJsonText } from "../../src/lib/json.ts";

const formatsByFileName: readonly (readonly [RegExp, ImportFormat])[] = [
  [/\.ya?ml$/i, "yaml"],
  [/\.toml$/i, "toml"],
  [/\.properties$/i, "properties"],
  [/\.env(?:rc|\.(?!json[cl]?$|[ct]sv$)[\w.-]+)?$/i, "env"],
];

const sectionHeader = /^\s*\[(?!\[?\s*(?:["{\]]|\/[/*])|\[\[).+\]\s*(?:[;#].*)?$/;
const closedValue = /^[^=]*=\s*(?:$|[^\s"'`]|"(?:[^"\\]|\\.)*"|'[^']*')/;

/** The format that a file name implies. JSON, INI and tables are recognized by their content too. */
export function formatOfFileName(file: string): ImportFormat | null {
  return formatsByFileName.find(([name]) => name.test(file))?.[1] ?? null;
}

/** Whether the file may have `format`: its name implies no other format. */
export function fitsFileName(format: ImportFormat, file: string): boolean {
  if (/\.(?:json[cl]?|ndjson)$/i.test(file)) return isJsonFormat(format);
  if (/\.[ct]sv$/i.test(file)) return format === "csv" || format === "tsv";
  return format === (formatOfFileName(file) ?? (hasIniName(file) ? "ini" : format));
}

export function isJsonFormat(form: ImportFormat): form is JsonFormat {
  return form === "proa" || form === "etcd" || form === "consul" || form === "json";
}

/** Other `.cfg` and `.conf` files have many formats. */
export function hasIniName(file: string): boolean {
  return /(?:\.(?:ini|cnf|editorconfig)|gitconfig|setup\.cfg)$/i.test(file);
}

/** Whether an object or a list follows the leading comments. */
export function isJson(head: string): boolean {
  const skipped = /\s+|\/\/[^\r\n]*|\/\*[^]*?(?:\*\/|$)/y;
  let at = 0;
  while (skipped.test(head)) at = skipped.lastIndex;
  return /^[[{]?$/.test(head.charAt(at));
}

/**
 * Whether the input is INI or TOML: it has the file name of INI, a section header, or `;` comments between values.
 * `lines` are the first lines, without empty lines and `#` comments.
 */
export function isIniOrToml(lines: readonly string[], file: string): boolean {
  if (hasIniName(file) && !/^\s*(?:\{|\[\s*(?:\{"|$)|---|export\s)/.test(lines[0] ?? "")) return true;
  let hasComment = false;
  let hasValue = false;
  for (const line of lines) {
    if (sectionHeader.test(line) && !readJsonText(line).ok) return true;
    if (/^\s*(?:;|!include)/.test(line)) hasComment = true;
    else if (isAssignment(line) && closedValue.test(line)) hasValue = true;
    else break; // the next lines may be inside a multi-line value
  }
  return hasComment && hasValue;
}
