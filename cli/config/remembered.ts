/** Combines the settings of a start with those that the data directory remembers from the last one. */
import { existsSync } from "node:fs";
import { isAbsolute, relative, resolve } from "node:path";
import type { Environment } from "../context.ts";
import { kebabCase, parseOrThrow } from "../parser/command.ts";
import { ProaError, unlessFailed } from "../../src/lib/errors.ts";
import { isPipe } from "../../src/lib/pipes.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";
import { readStartRecord, type SettingTexts, type StartRecord } from "../../src/server/start_record.ts";
import type { ConfigFile } from "./config_file.ts";
import { type NodeSettingName, settingNames, settingOf } from "./node_settings.ts";
import { type Sources, type SourcedValue, sourcedSettings, valuesOf } from "./resolve.ts";

export interface Start {
  readonly sources: Sources;
  /** What the next start can inherit. */
  readonly record: StartRecord;
  /** The settings of the last start that this one keeps without naming them, and those that it loses, as flags. */
  readonly inherited: string;
  readonly dropped: string;
  /** Whether the start would inherit, but the directory has no record. */
  readonly lacksRecord: boolean;
  /** The path of the remembered file, if it no longer exists. It stays in the record, because it may return. */
  readonly missingConfig: string | null;
}

type Settings = ReadonlyMap<NodeSettingName, SourcedValue>;

/** A new address replaces the whole member list, which a node that has data does not need. */
const addressNames = ["servers", "members", "learners", "advertise"] as const;

/** The variable inherits nothing, but still prevents a new cluster. */
const forgetAdvice = "start once with all flags, and with PROA_EXISTING=true instead of --existing";

/** The record of `data`. A start that inherits nothing does not depend on it. Throws DATA_CORRUPT. */
export function lastStartOf(data: string, given: Sources): StartRecord | null {
  const isNeeded = given.typed.existing === true && !givenSettings(given).has("insecure");
  return isNeeded ? readStartRecord(data) : unlessFailed(() => readStartRecord(data));
}

/**
 * Only the flag `--existing` inherits. PROA_EXISTING and the key in a file belong to deployments that state all their
 * settings, where a removed setting must take effect. Throws USAGE.
 */
export async function combineStarts(named: Sources, data: string, last: StartRecord | null): Promise<Start> {
  const inherits = last !== null && named.typed.existing === true;
  // The remembered file stays below the remembered flags, also if this start names it again.
  const isSameConfig = inherits && named.file !== null && storedPath(named.file.path, data) === last.config;
  const given = isSameConfig ? { ...named, file: null } : named;
  const [own, ownFlags] = [givenSettings(given), givenSettings({ ...given, file: null })];
  // The settings of a start with --insecure were given together with that flag, so it does not replace them.
  const replaces = (other: NodeSettingName): boolean =>
    (own.get(other)?.value ?? false) !== false && !(other === "insecure" && inherits && last.insecure === true);
  const isReplaced = (name: NodeSettingName): boolean =>
    own.has(name) || settingOf(name).replacedBy?.some(replaces) === true;
  const ownTexts = textsOf(own, data);
  const isRepeated = ({ key }: { readonly key: string }): boolean => ownTexts[key] === last?.settings[key];
  const omitted = namesIn(last?.settings ?? {}).filter((name) => !ownFlags.has(name) && !isRepeated(settingOf(name)));
  const kept = inherits ? omitted.filter((name) => !isReplaced(name)) : [];
  const lost = omitted.filter((name) => isReplaced(name) || !(inherits || settingOf(name).isSecurity));
  const omittedConfig = given.file === null ? last?.config : undefined;

  const typed = { ...given.typed, ...valuesOf(readTexts(last?.settings ?? {}, kept, data)), ...(inherits && { data }) };
  const flags = givenSettings({ typed, env: given.env, file: null });
  const configPath = inherits && typeof omittedConfig === "string" ? resolve(data, omittedConfig) : null;
  const missingConfig = configPath !== null && !existsSync(configPath) ? configPath : null;
  const inheritsFile = inherits && omittedConfig !== undefined && missingConfig === null;
  const inheritedFile = inheritsFile ? await fileOf(omittedConfig, data, given.env) : null;
  const file = given.file ?? inheritedFile;
  const overridden = [...(file?.values.keys() ?? [])].filter(
    (name) =>
      settingOf(name).isOneTime &&
      name !== "insecure" &&
      (flags.has(name) ||
        (inheritedFile !== null && last?.overridden?.includes(settingOf(name).key)) ||
        (addressNames.some((each) => each === name) && (flags.has("servers") || flags.has("advertise")))),
  );
  const values = [...(inheritedFile?.values ?? [])].filter(([name]) => !overridden.includes(name));
  const describe = (names: readonly NodeSettingName[], hasConfig: boolean): string =>
    quoteLine([...flagsOf(last?.settings ?? {}, names, data), ...(hasConfig ? configFlags(omittedConfig, data) : [])]);
  const isPiped = file !== null && isPipe(file.path);
  return {
    sources: { typed, env: given.env, file: inheritedFile ? { ...inheritedFile, values: new Map(values) } : file },
    record: {
      version: 1,
      settings: textsOf(flags, data),
      config: isPiped ? textsOf(givenSettings({ typed: {}, env: {}, file }), data) : storedPath(file?.path, data),
      overridden: overridden.length === 0 || isPiped ? undefined : overridden.map((name) => settingOf(name).key),
      ...(missingConfig !== null && { config: omittedConfig, overridden: last?.overridden }),
      insecure: (flags.get("insecure") ?? (isPiped ? own.get("insecure") : undefined))?.value === true || undefined,
      has_privileged_port: last?.has_privileged_port,
      backup_to: last?.backup_to,
    },
    inherited: describe(kept, inheritsFile),
    dropped: describe(lost, !inherits),
    lacksRecord: last === null && named.typed.existing === true,
    missingConfig,
  };
}

function givenSettings(sources: Sources): Settings {
  return new Map([...sourcedSettings(sources)].filter(([, { source }]) => source !== "default"));
}

function namesIn(texts: SettingTexts): readonly NodeSettingName[] {
  return settingNames.filter((name) => !settingOf(name).isOneTime && settingOf(name).key in texts);
}

function textIn(texts: SettingTexts, name: NodeSettingName, data: string): string {
  const { key, type } = settingOf(name);
  return type.shape === "path" ? resolve(data, texts[key] ?? "") : (texts[key] ?? "");
}

function readTexts(texts: SettingTexts, names: readonly NodeSettingName[], data: string): Settings {
  const read = (name: NodeSettingName): unknown =>
    parseOrThrow(textIn(texts, name, data), settingOf(name).type.parse, (reason) => {
      const hint = `specify --${kebabCase(name)}, or ${forgetAdvice}`;
      return new ProaError("USAGE", `Cannot use the remembered --${kebabCase(name)}: ${reason}`, { hint });
    });
  return new Map(names.map((name) => [name, { value: read(name), source: data }]));
}

function textsOf(settings: Settings, data: string): SettingTexts {
  const entries = [...settings].flatMap(([name, { value }]) => {
    const { key, type, isOneTime } = settingOf(name);
    const text = [type.toml(value)].flat().join(";");
    return isOneTime ? [] : [[key, type.shape === "path" ? storedPath(text, data) : text] as const];
  });
  return Object.fromEntries(entries);
}

/** A file inside the data directory moves with it. Links stay unresolved, because their targets may be replaced. */
function storedPath<P extends string | undefined>(path: P, data: string): P | string {
  if (path === undefined) return path;
  const inside = relative(data, path);
  return inside === "" || inside.startsWith("..") || isAbsolute(inside) ? resolve(path) : inside;
}

async function fileOf(config: string | SettingTexts, data: string, env: Environment): Promise<ConfigFile | null> {
  if (typeof config !== "string") {
    const values = namesIn(config).map((name) => [name, { text: textIn(config, name, data), line: 0 }] as const);
    return { path: "-", values: new Map(values) };
  }
  try {
    return (await import("./config_file.ts")).configFileOf({ config: resolve(data, config) }, env);
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    throw error.with({
      hint: `the node was last started with this file: correct it, name another with --config, or ${forgetAdvice}`,
    });
  }
}

function flagsOf(texts: SettingTexts, names: readonly NodeSettingName[], data: string): readonly string[] {
  return names.flatMap((name) => {
    const [flag, text] = [`--${kebabCase(name)}`, textIn(texts, name, data)];
    if (settingOf(name).type.shape !== "switch") return [flag, text];
    return text === "true" ? [flag] : [];
  });
}

function configFlags(config: StartRecord["config"], data: string): readonly string[] {
  if (config === undefined) return [];
  return typeof config === "string" ? ["--config", resolve(data, config)] : flagsOf(config, namesIn(config), data);
}
