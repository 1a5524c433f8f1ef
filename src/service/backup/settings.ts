/** The cluster settings `backup_to`, `backup_interval` and `backup_keep`. */
import { isAbsolute } from "node:path";
import type { z } from "zod";
import { durationMs, durationText } from "../../lib/duration.ts";
import { invalidRequest, invalidRequestTo } from "../../lib/errors.ts";
import type { Call } from "../call.ts";
import { changeRecords, newestRecords } from "../cluster/records.ts";
import { groupZero } from "../group.ts";
import { operation } from "../operation.ts";
import { isS3Address, parseS3Address } from "./s3_address.ts";
import { resultRecord, type Schedule, scheduleIn, scheduleRecord } from "./schedule.ts";
import { backupSettings } from "../../api/schema_parts.ts";
import type { ServiceContext } from "../context.ts";

export type BackupSettings = z.infer<typeof backupSettings>;

export const backupSettingNames = backupSettings.keyof().options;

const defaults = { intervalMs: 3_600_000, keep: 24 };
const action = "change settings";
const invalid = invalidRequestTo(
  action,
  "proa cluster set backup_to=/var/backups/proa backup_interval=1h backup_keep=24",
);

/** The backup settings in `body`; null if it has none. Throws INVALID_REQUEST. */
export function parseBackupSettings(body: Readonly<Record<string, unknown>>): BackupSettings | null {
  const { shape } = backupSettings;
  for (const name of backupSettingNames)
    if (!shape[name].safeParse(body[name]).success)
      throw invalid(`${name} must be ${shape[name].unwrap().description ?? ""}`);
  const settings = backupSettings.parse(body);
  const { backup_to: to = "none" } = settings;
  if (/\p{Cc}/u.test(to)) throw invalid("backup_to contains a control character");
  if (isS3Address(to)) parseS3Address(to);
  else if (to !== "none" && !isAbsolute(to))
    throw invalid("backup_to must be an absolute directory, s3://BUCKET/PREFIX, or none");
  return Object.keys(settings).length === 0 ? null : settings;
}

/** Empty if no backups are scheduled, for a space other than `default`, and for callers without the role root. */
export function readBackupSettings({ context: { node, group, access }, caller }: Call): BackupSettings {
  const schedule = scheduleIn(node.records);
  if (schedule === null || group !== groupZero || access.authorizeNeed(caller, "root") !== null) return {};
  return { backup_to: schedule.to, backup_interval: durationText(schedule.intervalMs), backup_keep: schedule.keep };
}

export const changeBackupSettings = operation<BackupSettings>({
  action,
  need: "root",
  audit: (settings) => ({ event: "settings", settings }),
  async run(call, settings) {
    const { group } = call.context;
    if (group !== groupZero)
      throw invalidRequest(
        action,
        "backup settings apply to the whole cluster, not to one space",
        "add --space default",
      );
    for (;;) {
      const records = await newestRecords(call);
      const next = scheduleAfter(scheduleIn(records), settings, call.context);
      const ifRevision = records.get(scheduleRecord)?.revision ?? 0;
      if (next === null && ifRevision === 0) return;
      const change = { name: scheduleRecord, value: next && JSON.stringify(next), ifRevision };
      if (await changeRecords(call, next === null ? [change, { name: resultRecord, value: null }] : [change])) return;
    }
  },
});

function scheduleAfter(
  current: Schedule | null,
  settings: BackupSettings,
  { node, platform }: ServiceContext,
): Schedule | null {
  const { backup_to: to, backup_interval: interval, backup_keep: keep } = settings;
  if (to === "none" && interval === undefined && keep === undefined) return null;
  const base =
    to === undefined ? current : { ...defaults, ...current, to, since: platform.wallTime(), clusterId: node.clusterId };
  if (base === null || to === "none") throw invalid("backup_interval and backup_keep need a target in backup_to");
  return { ...base, intervalMs: durationMs(interval ?? "") ?? base.intervalMs, keep: keep ?? base.keep };
}
