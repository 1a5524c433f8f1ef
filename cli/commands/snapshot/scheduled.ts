/** Scheduled backups on the command line: their status, their listing, and reading one from its address. */
import type { Context } from "../../context.ts";
import { bytesText } from "../../output/bytes_text.ts";
import { table } from "../../output/table.ts";
import type { Store } from "../../../src/store/mod.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";
import { durationText } from "../../../src/lib/duration.ts";
import { openTarget } from "../../../src/service/backup/open_target.ts";
import { scheduleIn } from "../../../src/service/backup/schedule.ts";
import { listBackups } from "../../../src/service/backup/target.ts";
import { adminOf } from "../../client/client.ts";
import type { BackupAccess } from "../../../src/recovery/backup_location.ts";

export async function showStatus(context: Context): Promise<void> {
  const status = await adminOf(context).backupStatus();
  const { state, to, interval_ms: intervalMs, keep, last, error } = status;
  const rows = {
    state,
    to,
    schedule: intervalMs === null ? null : `every ${durationText(intervalMs)}, keeping ${String(keep)}`,
    last: last && `${last.at}, ${bytesText(last.bytes)}, by node ${last.node}`,
    file: last?.address ?? null,
    error,
  };
  context.output.result(status, () =>
    Object.entries(rows)
      .map(([name, value]) => (value === null ? "" : `${name.padEnd(9)} ${value}\n`))
      .join(""),
  );
  if (state === "off" || state === "paused")
    context.output.note("to start backups: proa cluster set backup_to=ADDRESS");
}

/** Tells the operator of a new cluster that its inherited schedule is paused. Returns the same as JSON fields. */
export function notePausedBackups({ records }: Store, output: Context["output"]): { readonly backups_paused?: true } {
  const schedule = scheduleIn(records);
  if (schedule === null) return {};
  output.note(
    `scheduled backups are paused; resume them with: proa cluster set ${quoteWord(`backup_to=${schedule.to}`)}`,
  );
  return { backups_paused: true };
}

export async function listAt({ address }: { readonly address: string }, context: Context): Promise<void> {
  const target = await openTarget(address, backupAccessOf(context));
  const backups = (await listBackups(target)).map((backup) => ({ ...backup, address: target.addressOf(backup.name) }));
  context.output.result({ backups }, () =>
    table(
      [{ title: "NAME" }, { title: "SIZE", align: "right" }],
      backups.map(({ name, bytes }) => [name, bytesText(bytes)]),
    ),
  );
}

export function backupAccessOf({ env, globals, output }: Context): BackupAccess {
  return { env, timeoutMs: globals.timeoutMs ?? 60_000, note: (text) => output.note(text) };
}
