/**
 * The field `start` of `security.json`: the settings of the last successful `proa node start`. Every other entry point,
 * and every release without this field, removes it when it starts the node, so the field never describes an older start.
 */
import { join } from "node:path";
import { isRecord } from "../lib/json.ts";
import { hasIdentity, readStateJson, securityFile, writeStateFile } from "../storage/mod.ts";

/** Values in their command-line form, by configuration key. A path inside the data directory is relative to it. */
export type SettingTexts = Readonly<Record<string, string>>;

export interface StartRecord {
  readonly version: 1;
  /** From flags and variables. */
  readonly settings: SettingTexts;
  /** The path of the configuration file, or the settings of a configuration that came from a pipe. */
  readonly config?: string | SettingTexts | undefined;
  /** The keys of that file that a one-time flag has replaced, such as `advertise` after a move. */
  readonly overridden?: readonly string[] | undefined;
  /** The remaining fields tell `proa node install` what the node needs. No start inherits them. */
  readonly insecure?: true | undefined;
  readonly has_privileged_port?: true | undefined;
  readonly backup_to?: string | undefined;
}

/** Null if there is no record. Throws DATA_CORRUPT. */
export function readStartRecord(data: string): StartRecord | null {
  const safeParse = (json: unknown): { readonly data: StartRecord | null | undefined } => {
    const start = isRecord(json) ? (json["start"] ?? null) : undefined;
    return { data: start === null || isStartRecord(start) ? start : undefined };
  };
  return hasIdentity(data) ? readStateJson(join(data, securityFile), { safeParse }) : null;
}

/** Requires the lock of the data directory. Throws DATA_CORRUPT or DISK_FAILED. */
export function updateStartRecord(data: string, change: Partial<StartRecord>): void {
  const path = join(data, securityFile);
  const file = readStateJson(path, { safeParse: (json) => ({ data: isRecord(json) ? json : undefined }) });
  if (!isRecord(file?.["start"])) return;
  writeStateFile(path, `${JSON.stringify({ ...file, start: { ...file["start"], ...change } }, null, 2)}\n`);
}

function isStartRecord(json: unknown): json is StartRecord {
  if (!isRecord(json)) return false;
  const { version, settings, config = "", overridden = [], backup_to: backupTo = "" } = json;
  const isText = (value: unknown): boolean => typeof value === "string";
  const isTexts = (value: unknown): boolean => isRecord(value) && Object.values(value).every(isText);
  const isList = Array.isArray(overridden) && overridden.every(isText);
  return version === 1 && isTexts(settings) && (isText(config) || isTexts(config)) && isList && isText(backupTo);
}
