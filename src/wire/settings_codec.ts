/**
 * The encoding of cluster-wide settings. Settings are stored in the log, so that all nodes use the same
 * values.
 *
 *     body of "set"       settings: u8 number, u53 value
 */
import { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { durationText } from "../lib/duration.ts";
import { CorruptError } from "../lib/errors.ts";
import { type ValidationFailure, validationFailure } from "./limits.ts";

/** All settings, under their user-facing names. */
export interface Settings {
  /** Approximately how many past revisions remain readable. */
  readonly history_revisions: number;
  /** The approximate memory limit for versions that are visible only at past revisions. Bytes. */
  readonly history_bytes: number;
  /** How many responses to requests with an id are kept for retries. */
  readonly request_answers: number;
  /** The memory limit for those responses. Bytes. */
  readonly request_bytes: number;
  /** Revisions younger than this are kept beyond `history_revisions`; 0: none. Seconds. Feature level `time`. */
  readonly history_age: number;
}

export type SettingName = keyof Settings;

/** The names in the order of their numbers, which never change. The first has number 1. */
export const settingNames: readonly SettingName[] = [
  "history_revisions",
  "history_bytes",
  "request_answers",
  "request_bytes",
  "history_age",
];

export const defaultSettings: Settings = {
  history_revisions: 100_000,
  history_bytes: 256 * 1024 * 1024,
  request_answers: 100_000,
  request_bytes: 64 * 1024 * 1024,
  history_age: 0,
};

/** The minimum and maximum of each setting. */
export const settingBounds: Readonly<Record<SettingName, { readonly min: number; readonly max: number }>> = {
  history_revisions: { min: 1, max: 1_000_000_000 },
  history_bytes: { min: 1024, max: 2 ** 40 },
  request_answers: { min: 1, max: 100_000_000 },
  request_bytes: { min: 1024, max: 2 ** 40 },
  history_age: { min: 0, max: 3650 * 86_400 },
};

/** The settings in snapshots, hashes and responses. `history_age` is omitted while it is off, for older builds. */
export function storedSettings(settings: Settings): Partial<Settings> {
  const { history_age, ...others } = settings;
  return history_age === 0 ? others : settings;
}

/** The settings as users see and type them. */
export function settingsJson(settings: Settings): Omit<Settings, "history_age"> & { readonly history_age?: string } {
  const { history_age, ...others } = settings;
  return history_age === 0 ? others : { ...others, history_age: durationText(1000 * history_age) };
}

/** Appends settings in the order of their numbers. */
export function writeSettings(writer: ByteWriter, settings: Partial<Settings>): void {
  settingNames.forEach((name, position) => {
    const value = settings[name];
    if (value === undefined) return;
    writer.u8(position + 1);
    writer.u53(value);
  });
}

/** Throws {@link CorruptError}. Bounds are not checked. */
export function decodeSettings(bytes: Uint8Array): Partial<Settings> {
  const reader = new ByteReader(bytes);
  const settings: { -readonly [Name in SettingName]?: number } = {};
  while (reader.remaining > 0) {
    const number = reader.u8();
    const name = settingNames[number - 1];
    if (name === undefined) throw new CorruptError(`unknown setting ${number}`);
    if (settings[name] !== undefined) throw new CorruptError(`setting ${name} twice`);
    settings[name] = reader.u53();
  }
  return settings;
}

/** Validates `settings`. Returns null if they are valid. */
export function validateSettings(settings: Partial<Settings>): ValidationFailure | null {
  const given = settingNames.filter((name) => settings[name] !== undefined);
  if (given.length === 0) return validationFailure("INVALID_REQUEST", "Cannot change settings: none is given");
  for (const name of given) {
    const value = settings[name] ?? 0;
    const { min, max } = settingBounds[name];
    if (value < min || value > max || !Number.isSafeInteger(value))
      return validationFailure(
        "INVALID_REQUEST",
        `Cannot set ${name}: ${value} is not an integer from ${min} to ${max}`,
      );
  }
  return null;
}
