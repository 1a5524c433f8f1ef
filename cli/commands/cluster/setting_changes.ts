/** Parses and validates the NAME=VALUE arguments of `proa cluster set`. */
import { ByteWriter } from "../../../src/lib/byte_writer.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";
import { nearest } from "../../../src/lib/suggestion.ts";
import { settingBounds, settingNames, writeSet } from "../../../src/wire/mod.ts";
import { ambiguityOf, durationMs, durationText } from "../../../src/lib/duration.ts";
import { sizeBytes } from "../../../src/lib/size.ts";
import { warn } from "../../output/output.ts";

/** The values that apply while the node omits these settings. */
export const unsetBackupSettings = {
  backup_to: "none",
  backup_interval: "1h",
  backup_keep: 24,
  backup_keep_daily: 0,
  backup_keep_weekly: 0,
  backup_recipients: "none",
} as const;

const names: readonly string[] = [...settingNames, ...Object.keys(unsetBackupSettings)];
/** Throws USAGE. An unknown name with a number is left to the node, which may be newer, unless it looks mistyped. */
export function parseAssignment(text: string): readonly [string, number | string] {
  const [, name = "", value] = /^([^=]*)(?:=(.*))?$/s.exec(text) ?? [];
  const invalid = (reason: string, hint = "the settings are described in: proa cluster set --help"): ProaError =>
    new ProaError("USAGE", `Cannot set ${JSON.stringify(text)}: ${reason}`, { hint });
  if (value === undefined) throw invalid("expected NAME=VALUE, such as history_bytes=64MiB");
  const unknown = `there is no setting ${JSON.stringify(name)}`;
  const intended = nearest(name.toLowerCase().replaceAll("-", "_"), names);
  if (intended !== null && intended !== name)
    throw invalid(unknown, `proa cluster set ${quoteWord(`${intended}=${value}`)}`);
  if (name === "history_age" && !isAge(value.trim()))
    throw invalid(ambiguityOf(value) ?? "expected a duration of up to 3650d, such as 7d, or none");
  const intervalMs = name === "backup_interval" ? durationMs(value, warn) : null;
  if (intervalMs !== null) return [name, durationText(intervalMs)];
  if (/^(history_age|backup_to|backup_interval|backup_recipients)$/.test(name)) return [name, value];
  const number = sizeBytes(value);
  if (number !== null && /^[a-z_]+$/.test(name)) return [name, number];
  if (intended === null) throw invalid(unknown);
  throw invalid(name.endsWith("_bytes") ? "expected a size such as 64MiB" : "expected a number");
}

function isAge(text: string): boolean {
  return /^(none|off|0)$/i.test(text) || (durationMs(text) ?? Infinity) <= 1000 * settingBounds.history_age.max;
}

/** Makes the node's checks of names and values, so that no question precedes a rejection. */
export async function checkChanges(changes: Readonly<Record<string, number | string>>): Promise<void> {
  const unknown = Object.keys(changes).find((name) => !names.includes(name));
  if (unknown !== undefined)
    throw new ProaError("USAGE", `Cannot change settings: there is no setting ${JSON.stringify(unknown)}`, {
      hint: `the settings are ${names.join(", ")}`,
    });
  const numbers = settingNames.flatMap((name) =>
    typeof changes[name] === "number" ? [[name, changes[name]] as const] : [],
  );
  writeSet(new ByteWriter(), Object.fromEntries(numbers));
  const { parseBackupSettings } = await import("../../../src/service/backup/settings.ts");
  await parseBackupSettings(changes);
}
