/**
 * The table of cluster settings, and the conversions between their stored values and what users type and see. The codec,
 * the snapshots, the schemas, the checks and `proa cluster set` derive from this table.
 */
import { ambiguityOf, durationMs, durationText } from "../time/duration.ts";
import { invalidRequest, invalidRequestTo } from "../errors.ts";
import { sizeBytes, sizeText } from "../text/size.ts";
import { isRecord } from "../text/json.ts";

export interface ClusterSetting {
  /** The number in log entries and snapshots of each space; it never changes. Settings of the whole cluster are cluster records instead. */
  readonly id?: number;
  /** The field of the backup schedule that stores it. */
  readonly field?: string;
  /** `seconds` and `ms` are durations, stored in that unit; a default of 0 is `none`. `keys` is a list of public keys. */
  readonly type: "count" | "size" | "seconds" | "ms" | "text" | "keys";
  readonly default: number | string;
  /** The bounds of the stored value, or of its length. `none` is valid regardless. */
  readonly min: number;
  readonly max: number;
  /**
   * The feature level that another value than the default needs. The default is then omitted, so that nodes below that
   * level read the same bytes.
   */
  readonly level?: number;
  /** The data that a lower value discards. */
  readonly retains?: "history" | "backups";
  readonly description: string;
}

export const clusterSettings = {
  history_revisions: {
    id: 1,
    type: "count",
    default: 100_000,
    min: 1,
    max: 1e9,
    retains: "history",
    description: "how many past revisions to retain",
  },
  history_bytes: {
    id: 2,
    type: "size",
    default: 256 * 2 ** 20,
    min: 1024,
    max: 2 ** 40,
    retains: "history",
    description: "the total size of old versions to retain",
  },
  request_answers: {
    id: 3,
    type: "count",
    default: 100_000,
    min: 1,
    max: 1e8,
    description: "how many responses to requests with an id are stored, so that their retries are recognized",
  },
  request_bytes: {
    id: 4,
    type: "size",
    default: 64 * 2 ** 20,
    min: 1024,
    max: 2 ** 40,
    description: "how much memory those responses may take",
  },
  history_age: {
    id: 5,
    type: "seconds",
    default: 0,
    min: 0,
    max: 3650 * 86_400,
    level: 6,
    retains: "history",
    description: "a duration; younger revisions are retained beyond history_revisions, but not beyond history_bytes",
  },
  history_deployments: {
    id: 6,
    type: "count",
    default: 10,
    min: 1,
    max: 1000,
    level: 10,
    retains: "history",
    description: "how many deployments of each prefix outlast compaction, with the writes between them",
  },
  backup_to: {
    type: "text",
    default: "none",
    min: 0,
    max: 1024,
    description: "an absolute directory or s3://BUCKET/PREFIX for scheduled backups; requires backup_recipients",
  },
  backup_interval: {
    field: "intervalMs",
    type: "ms",
    default: 3_600_000,
    min: 1000,
    max: Infinity,
    description: "the time between scheduled backups",
  },
  backup_keep: {
    field: "keep",
    type: "count",
    default: 24,
    min: 1,
    max: 100_000,
    retains: "backups",
    description: "how many scheduled backups to keep",
  },
  backup_keep_daily: {
    field: "keepDaily",
    type: "count",
    default: 0,
    min: 0,
    max: 100_000,
    level: 5,
    retains: "backups",
    description: "for how many days to keep one more backup",
  },
  backup_keep_weekly: {
    field: "keepWeekly",
    type: "count",
    default: 0,
    min: 0,
    max: 100_000,
    level: 5,
    retains: "backups",
    description: "for how many weeks to keep one more backup",
  },
  backup_recipients: {
    type: "keys",
    default: "none",
    min: 0,
    max: 40_000,
    level: 5,
    description:
      "the public keys of age that all backups are encrypted to, as a list or the text of a recipients file; setting none allows unencrypted scheduled backups",
  },
  replace_voter_after: {
    type: "seconds",
    default: 0,
    min: 5,
    max: 30 * 86_400,
    level: 8,
    description:
      "a duration; a learner that has caught up takes the place of a voter that has been silent or stalled for that long",
  },
} as const satisfies Record<string, ClusterSetting>;

type Table = typeof clusterSettings;
type NamesWith<Row> = { [Name in keyof Table]: Table[Name] extends Row ? Name : never }[keyof Table];
type JsonValues = { readonly [Name in keyof Table]: Table[Name]["type"] extends "count" | "size" ? number : string };
type Optional<Values> = { readonly [Name in keyof Values]?: Values[Name] | undefined };

/** The stored values of some settings. */
export type SettingValues = {
  readonly [Name in keyof Table]?: Table[Name]["default"] extends string ? string : number;
};
/** The stored values of the settings that each space has. */
export type Settings = { readonly [Name in NamesWith<{ id: number }>]: number };
/** The stored values of the settings that the backup schedule holds, by their fields. */
export type ScheduleSettings = {
  readonly [Name in NamesWith<{ field: string }> as Table[Name]["field"]]: NonNullable<SettingValues[Name]>;
};
/** The settings as a node shows them. Those that are off, or that the caller may not see, are absent. */
export type SettingsJson = Optional<JsonValues> &
  Pick<JsonValues, Exclude<keyof Settings, NamesWith<{ level: number }>>>;
/** The settings as a node accepts them. */
export type SettingsChange = Optional<Omit<JsonValues, NamesWith<{ type: "size" }>>> &
  Optional<Record<NamesWith<{ type: "size" }>, number | string>>;

/** The rows by name, in the order in which they are shown. */
export const settingRows: ReadonlyMap<string, ClusterSetting> = new Map(Object.entries(clusterSettings));

/** Replaces each value of a known setting, in the order of the table, and omits it if the result is undefined. */
export function mapSettings<Value, Result>(
  values: Readonly<Record<string, Value | undefined>>,
  convert: (value: Value, row: ClusterSetting, name: string) => Result | undefined,
): Record<string, Result> {
  const results: Record<string, Result> = {};
  for (const [name, row] of settingRows) {
    const result = values[name] === undefined ? undefined : convert(values[name], row, name);
    if (result !== undefined) results[name] = result;
  }
  return results;
}

export const settingDefaults: SettingValues = mapSettings(clusterSettings, (row: ClusterSetting) => row.default);

/** The settings in snapshots, hashes and responses. */
export function storedSettings(values: SettingValues): SettingValues {
  return mapSettings(values, (value, row) => (row.level !== undefined && value === row.default ? undefined : value));
}

/** The feature level that a cluster with these values has. */
export function levelOfSettings(values: SettingValues): number {
  return Math.max(0, ...Object.values(mapSettings(storedSettings(values), (_, row) => row.level)));
}

/** The stored value for a text or a JSON value; null if it has the wrong form. Bounds are not checked. */
export function readSetting(given: unknown, row: ClusterSetting): number | string | null {
  const text = typeof given === "string" ? given.trim() : null;
  if (row.type === "text") return text;
  if (row.type === "keys") return text === null ? null : publicKeysIn(text).join();
  if (row.type === "count" || row.type === "size") {
    if (text === null) return typeof given === "number" ? given : null;
    return row.type === "size" || /^\d+$/.test(text) ? sizeBytes(text) : null;
  }
  if (hasNone(row) && /^(none|off|0)$/i.test(text ?? String(given))) return 0;
  const ms = text === null ? null : durationMs(text);
  return ms === null ? null : Math.ceil(Math.round(ms) / (row.type === "seconds" ? 1000 : 1));
}

/** Whether the setting is a duration that can be turned off. */
function hasNone({ type, default: value }: ClusterSetting): boolean {
  return (type === "seconds" || type === "ms") && value === 0;
}

/** The words of a list with commas, or of a file with comments and blank lines. A shell turns a UTF-16 mark into U+FFFD. */
export function publicKeysIn(text: string): readonly string[] {
  return [...new Set(text.replace(/#.*/g, "").match(/[^\s,\uFFFD]+/g))];
}

/** Why `value`, read from `given`, is not valid; null if it is. Texts are not repeated, because they may hold a secret. */
export function settingProblem(
  value: number | string | null,
  row: ClusterSetting,
  given: unknown = value,
): string | null {
  const { type, min, max } = row;
  const size = typeof value === "string" ? value.length : (value ?? NaN);
  if ((Number.isInteger(size) && size >= min && size <= max) || (size === 0 && hasNone(row))) return null;
  if (type === "text" || type === "keys") return `it is not a text of up to ${max} characters`;
  const isDuration = type === "seconds" || type === "ms";
  const least = settingText(min, row);
  const most = settingText(max, row);
  const range =
    max === Infinity
      ? `of at least ${least}`
      : least === "none"
        ? `of up to ${most}, or none`
        : `from ${least} to ${most}${hasNone(row) ? ", or none" : ""}`;
  const expected = `${isDuration ? "a duration" : type === "size" ? "a size" : "an integer"} ${range}`;
  const ambiguity = isDuration && value === null ? ambiguityOf(String(given)) : null;
  return ambiguity ?? `expected ${expected}`;
}

/** The form of the name of a setting, also of one that only a newer version has. */
export const settingNamePattern = /^[a-z_]+$/i;

/** The stored values for the body of `PATCH /v1/settings`. Throws INVALID_REQUEST. */
export function parseSettings(body: unknown): SettingValues {
  const invalid = invalidRequestTo("change settings", `the settings are ${[...settingRows.keys()].join(", ")}`);
  if (!isRecord(body)) throw invalid("the body is not a JSON object");
  const unknown = Object.keys(body).find((name) => !settingRows.has(name));
  if (unknown !== undefined)
    throw invalid(
      settingNamePattern.test(unknown) ? `there is no setting "${unknown}"` : "there is no setting of that name",
    );
  return mapSettings(body, (given, row, name) => {
    const value = readSetting(given, row);
    const problem = settingProblem(value, row, given);
    if (problem !== null) throw invalidRequest(`set ${name}`, problem, `${name}: ${row.description}`);
    return value;
  });
}

/** Stored values as JSON, in the form that every release accepts. */
export function settingsJson(values: SettingValues): Optional<JsonValues> {
  return mapSettings(values, (value, row) =>
    row.type === "count" || row.type === "size" ? value : settingText(value, row),
  );
}

/** A stored value as `proa cluster set` accepts it. */
export function settingText(value: number | string, row: ClusterSetting): string {
  const { type } = row;
  if (typeof value === "string" || type === "count") return String(value);
  if (type === "size") return sizeText(value, "exact");
  return value === 0 && hasNone(row) ? "none" : durationText(type === "seconds" ? 1000 * value : value);
}
