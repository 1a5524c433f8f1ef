/** The subcommands of `proa config`. */
import { configFileOf, readConfig, type ConfigFile, type LocatedConfigIssue } from "../../config/config_file.ts";
import { settingNames, settingOf, type NodeSettingName } from "../../../src/server/node_settings.ts";
import { conflictOf, etcdConflictOf, sourcedSettings, valuesOf } from "../../config/resolve.ts";
import { variableOf } from "../../config/variables.ts";
import type { TomlValue } from "../../../src/server/setting_types.ts";
import { jsonSchema } from "../../config/schema.ts";
import { kebabCase } from "../../parser/command.ts";
import type { Context, Environment } from "../../context.ts";
import type { RequestOf } from "../index.ts";
import { effectiveSettings } from "./effective.ts";
import { startRefusalOf } from "./start_guards.ts";
import { ProaError } from "../../../src/lib/errors.ts";

/** Prints the errors in the file at `path`. Throws USAGE if there are any. */
export async function checkConfig({ file: path }: RequestOf<"config check">, { env, output }: Context): Promise<void> {
  const parsed = readConfig(path);
  const errors = parsed.ok ? await conflictsOf(parsed.file, env) : parsed.mistakes;
  const missing = parsed.ok ? missingIn(parsed.file) : [];
  output.result({ ok: errors.length === 0, file: path, mistakes: errors, missing }, () =>
    errors.length > 0 ? errors.map((error) => errorLine(path, error)).join("") : validText(path, missing),
  );
  if (errors.length === 0) return;
  const count = errors.length === 1 ? "a mistake" : `${errors.length} mistakes`;
  throw new ProaError("USAGE", `Cannot use ${path}: it has ${count}`, {
    hint: "proa config example prints a valid file",
  });
}

/** Prints the settings that a node would start with, and their sources. */
export async function printConfig(options: RequestOf<"config print">, { env, output }: Context): Promise<void> {
  const resolved = await effectiveSettings({ typed: options, env, file: configFileOf(options, env) });
  const rows = settingNames.flatMap((name) => {
    const { key, type } = settingOf(name);
    const found = resolved.get(name);
    return found === undefined ? [] : [{ key, value: type.toml(found.value), source: found.source }];
  });
  const json = Object.fromEntries(rows.map(({ key, value, source }) => [key, { value, source }]));
  output.result(json, () =>
    tomlText(
      rows.map(({ key, value, source }) => ({ key, text: `${assignment(key, value)} # ${source}\n` })),
      "",
    ),
  );
}

/** Prints the JSON Schema, indented unless JSON output is selected. */
export function printSchema(_request: unknown, { output }: Context): void {
  const schema = jsonSchema();
  output.result(schema, () => `${JSON.stringify(schema, null, 2)}\n`);
}

const exampleHead = `# The configuration of a node. Flags override variables, and variables override this file.
#
# As it is, this file starts the first host of a secure cluster: set advertise to the name of that host.
# On each further host, remove init, and set advertise, join and token_file.
# For a static cluster, remove init and advertise, and set id, servers and data.

`;

/** Prints the file of a cluster's first host, with every other setting commented out. */
export function printExample(_request: unknown, { output }: Context): void {
  const names = new Set<NodeSettingName>(["init", "advertise", "join", "tokenFile", "data", ...settingNames]);
  const toml = `${exampleHead}${tomlText([...names].map(exampleOf), "\n")}`;
  output.result({ toml }, () => toml);
}

/** Conflicts between the settings of a file and the defaults, and the refusals of a start. */
async function conflictsOf(file: ConfigFile, env: Environment): Promise<readonly LocatedConfigIssue[]> {
  const values = valuesOf(sourcedSettings({ typed: {}, env: {}, file }));
  const conflict = conflictOf(values) ?? etcdConflictOf(values, values);
  if (conflict === null) {
    const refusal = await startRefusalOf(file, env);
    return refusal === null ? [] : [{ line: null, key: "", message: `${refusal.message}; ${String(refusal.hint)}` }];
  }
  const { name, message } = conflict;
  return [{ line: file.values.get(name)?.line ?? null, key: settingOf(name).key, message }];
}

function missingIn({ values }: ConfigFile): readonly string[] {
  if (values.has("init") || values.has("advertise") || values.has("tokenFile")) return [];
  const missing = settingNames.filter((name) => settingOf(name).isNeeded && !values.has(name));
  return missing.map((name) => settingOf(name).key);
}

function validText(path: string, missing: readonly string[]): string {
  if (missing.length === 0) return `${path}: valid\n`;
  return `${path}: valid; ${missing.join(", ")} must come from a flag or a variable\n`;
}

/** Uses the format of compilers, so that editors can jump to the line. */
function errorLine(path: string, { line, key, message }: LocatedConfigIssue): string {
  return `${path}:${line === null ? "" : `${line}:`} ${key === "" ? "" : `${key}: `}${message}\n`;
}

function exampleOf(name: NodeSettingName): TomlLine {
  const { key, description, sample } = settingOf(name);
  const line = assignment(key, typeof sample === "object" ? sample.join(";") : sample);
  const prefix = name === "init" || name === "advertise" ? "" : "# ";
  return { key, text: `# ${description}.\n# --${kebabCase(name)}, ${variableOf(name)}\n${prefix}${line}\n` };
}

interface TomlLine {
  /** `heartbeat`, or `timing.heartbeat` for a key of the table `timing`. */
  readonly key: string;
  /** The setting with its comments. */
  readonly text: string;
}

/** Writes TOML with comments, which the library cannot: top-level keys first, then each table under its header. */
function tomlText(lines: readonly TomlLine[], gap: string): string {
  const tables = [...new Set(lines.map(tableOf))].sort((a, b) => Number(a !== "") - Number(b !== ""));
  return tables
    .map((table) => {
      const texts = lines.filter((line) => tableOf(line) === table).map(({ text }) => text);
      return `${table === "" ? "" : `[${table}]\n`}${texts.join(gap)}`;
    })
    .join("\n");
}

function tableOf({ key }: TomlLine): string {
  return key.split(".").slice(0, -1).join(".");
}

function assignment(key: string, value: TomlValue): string {
  return `${key.split(".").at(-1) ?? key} = ${valueText(value)}`;
}

function valueText(value: TomlValue): string {
  if (typeof value === "number" || typeof value === "boolean") return String(value);
  if (typeof value === "string") return JSON.stringify(value); // TOML reads every escape that JSON writes
  return `[\n${value.map((element) => `  ${JSON.stringify(element)},\n`).join("")}]`;
}
