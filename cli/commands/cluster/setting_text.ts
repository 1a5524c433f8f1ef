/** Describes cluster settings at a terminal: their values, and the changes that discard data. */
import { durationMs } from "../../../src/lib/duration.ts";
import { sizeText } from "../../../src/lib/size.ts";

type Settings = Readonly<Record<string, unknown>>;

/** The settings that limit retention, and the data that each one retains. */
const retainedData: Readonly<Record<string, string>> = {
  history_revisions: "history",
  history_bytes: "history",
  history_age: "history",
  backup_keep: "backups",
  backup_keep_daily: "backups",
  backup_keep_weekly: "backups",
};

/** A value as `proa cluster set` accepts it, with a size in the largest unit that is exact. */
export function settingText(name: string, value: unknown): string {
  return name.endsWith("_bytes") && typeof value === "number" ? sizeText(value, "exact") : String(value);
}

/** The question to ask before `changes` are applied; null if they lower no retention. */
export function retentionQuestion(current: Settings, changes: Settings): string | null {
  const lowered = Object.keys(retainedData).filter(
    (name) => name in changes && limitOf(name, changes[name]) < limitOf(name, current[name]),
  );
  if (lowered.length === 0) return null;
  const steps = lowered.map(
    (name) => `${name} from ${settingText(name, current[name] ?? "none")} to ${settingText(name, changes[name])}`,
  );
  const data = [...new Set(lowered.map((name) => retainedData[name]))].join(" and ");
  return `Lower ${steps.join(" and ")}, and discard the ${data} beyond that?`;
}

/** A setting that is absent retains nothing. */
function limitOf(name: string, value: unknown): number {
  if (name === "history_age") return durationMs(String(value).toLowerCase()) ?? 0;
  return typeof value === "number" ? value : 0;
}
