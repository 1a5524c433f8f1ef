/** The cluster settings whose names begin with `backup_`. */
import { isAbsolute } from "node:path";
import type { z } from "zod";
import { durationMs, durationText } from "../../lib/duration.ts";
import { invalidRequest, invalidRequestTo } from "../../lib/errors.ts";
import type { Call } from "../call.ts";
import { changeRecords, newestRecords } from "../cluster/records.ts";
import { groupZero } from "../group.ts";
import { operation } from "../operation.ts";
import { isS3Address, parseS3Address } from "./s3_address.ts";
import {
  type Schedule,
  scheduleIn,
  stoppedScheduleIn,
  scheduleRecord,
  recipientsIn,
  recipientsRecord,
} from "./schedule.ts";
import { backupSettings } from "../../api/schema_parts.ts";
import type { ServiceContext } from "../context.ts";
import { parseRecipients } from "./encryption.ts";
import { type RecordChange, featureLevels } from "../../wire/mod.ts";
import { agreeOnLevel } from "../cluster/level.ts";

export type BackupSettings = z.infer<typeof backupSettings>;

export const backupSettingNames = backupSettings.keyof().options;

const defaults = { intervalMs: 3_600_000, keep: 24, keepDaily: 0, keepWeekly: 0 };
const action = "change settings";
const invalid = invalidRequestTo(
  action,
  "proa cluster set backup_to=/var/backups/proa backup_interval=1h backup_keep=24",
);

/** The backup settings in `body`; null if it has none. Throws INVALID_REQUEST. */
export async function parseBackupSettings(body: Readonly<Record<string, unknown>>): Promise<BackupSettings | null> {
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
  if (settings.backup_recipients !== undefined)
    settings.backup_recipients = (await parseRecipients(settings.backup_recipients)).join() || "none";
  return Object.keys(settings).length === 0 ? null : settings;
}

/** Omits the settings that are off. Empty for a space other than `default`, and for callers without the role root. */
export function readBackupSettings({ context: { node, group, access }, caller }: Call): BackupSettings {
  if (group !== groupZero || access.authorizeNeed(caller, "root") !== null) return {};
  const [running, recipients] = [scheduleIn(node.records), recipientsIn(node.records)];
  const schedule = running ?? stoppedScheduleIn(node.records);
  return {
    ...(running !== null && { backup_to: running.to }),
    ...(schedule !== null && {
      backup_interval: durationText(schedule.intervalMs),
      backup_keep: schedule.keep,
      ...(schedule.keepDaily > 0 && { backup_keep_daily: schedule.keepDaily }),
      ...(schedule.keepWeekly > 0 && { backup_keep_weekly: schedule.keepWeekly }),
    }),
    ...(recipients.length > 0 && { backup_recipients: recipients.join() }),
  };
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
    const { backup_recipients: recipients, ...scheduled } = settings;
    for (;;) {
      const records = await newestRecords(call);
      const changes: RecordChange[] = [];
      const running = scheduleIn(records);
      const isOn = scheduled.backup_to === undefined ? running !== null : scheduled.backup_to !== "none";
      let next = scheduleAfter(running ?? stoppedScheduleIn(records), scheduled, call.context);
      // New recipients start a backup, so that the newest file is one that they can read.
      if (next !== null && recipients !== undefined && recipients !== (recipientsIn(records).join() || "none"))
        next = { ...next, since: call.context.platform.wallTime() };
      const ifRevision = records.get(scheduleRecord)?.revision ?? 0;
      if (next !== null)
        changes.push({ name: scheduleRecord, value: JSON.stringify(isOn ? next : { stopped: next }), ifRevision });
      const isEncrypted = recipients !== undefined && recipients !== "none";
      if (isEncrypted || (recipients === "none" && records.get(recipientsRecord) !== null))
        changes.push({ name: recipientsRecord, value: isEncrypted ? recipients : null });
      if (isEncrypted || (next !== null && next.keepDaily + next.keepWeekly > 0))
        await agreeOnLevel(call, featureLevels.encryption);
      if (changes.length === 0 || (await changeRecords(call, changes))) return;
    }
  },
});

function scheduleAfter(
  current: Schedule | null,
  settings: BackupSettings,
  { node, platform }: ServiceContext,
): Schedule | null {
  const { backup_to: to = "none", ...others } = settings;
  if (Object.keys(others).length === 0 && to === "none") return current;
  const [{ clusterId }, since] = [node, platform.wallTime()];
  const base = to === "none" ? current : { ...defaults, ...current, to, since, clusterId };
  if (base === null) throw invalid("the interval and the retention need a target in backup_to");
  const isSameTarget = current?.to === base.to && current.clusterId === base.clusterId;
  const keepsUpTo = isSameTarget ? current.keepsUpTo : { index: node.view(groupZero).appliedIndex, at: since };
  return {
    ...base,
    keepsUpTo: others.backup_keep === undefined ? keepsUpTo : null,
    intervalMs: durationMs(others.backup_interval ?? "", () => undefined) ?? base.intervalMs,
    keep: others.backup_keep ?? base.keep,
    keepDaily: others.backup_keep_daily ?? base.keepDaily,
    keepWeekly: others.backup_keep_weekly ?? base.keepWeekly,
  };
}
