/** The cluster settings whose names begin with `backup_`. */
import { isAbsolute } from "node:path";
import { invalidRequest, invalidRequestTo, proa, type ProaError } from "../../lib/errors.ts";
import type { Call } from "../call.ts";
import { changeRecords, newestRecords } from "../cluster/records.ts";
import { groupZero } from "../group.ts";
import { operation } from "../operation.ts";
import { isS3Address, parseS3Address } from "./s3_address.ts";
import {
  declinedRecord,
  isEncryptionDeclined,
  resultIn,
  resultRecord,
  type Schedule,
  scheduleIn,
  stoppedScheduleIn,
  scheduleRecord,
  recipientsIn,
  recipientsRecord,
  scheduleShape,
} from "./schedule.ts";
import type { ServiceContext } from "../context.ts";
import { parseRecipients } from "./encryption.ts";
import type { RecordChange } from "../../wire/mod.ts";
import { clusterSettings, mapSettings, settingsJson, type SettingValues } from "../../lib/cluster/cluster_settings.ts";

const action = "change settings";
const invalid = invalidRequestTo(action, proa`cluster set --help`);

/** This file stores two settings by name, and `spare_setting.ts` one. Any other row needs an `id` or a `field`, or its value would be dropped. */
type StoredRows = Record<
  Exclude<keyof SettingValues, "backup_to" | "backup_recipients" | "replace_voter_after">,
  { id: number } | { field: string }
>;

/** The settings that are fields of the schedule. */
const scheduleFields = Object.entries(mapSettings(clusterSettings satisfies StoredRows, (_, { field }) => field));

/** The checks beyond the form and the bounds of the values. Throws INVALID_REQUEST. */
export async function checkBackupSettings({ backup_to: to = "none", backup_recipients }: SettingValues): Promise<void> {
  if (/\p{Cc}/u.test(to)) throw invalid("backup_to contains a control character");
  if (isS3Address(to)) parseS3Address(to);
  else if (to !== "none" && !isAbsolute(to))
    throw invalid("backup_to must be an absolute directory, s3://BUCKET/PREFIX, or none");
  if (backup_recipients !== undefined) await parseRecipients(backup_recipients);
}

/** Empty for a space other than `default`, and for callers without the role root. */
export function readBackupSettings({ context: { node, group, access }, caller }: Call): SettingValues {
  if (group !== groupZero || access.authorizeNeed(caller, "root") !== null) return {};
  const running = scheduleIn(node.records);
  return {
    ...(running !== null && { backup_to: running.to }),
    ...settingsOfSchedule(running ?? stoppedScheduleIn(node.records)),
    backup_recipients: recipientsIn(node.records).join() || "none",
  };
}

export const changeBackupSettings = operation<SettingValues>({
  action,
  need: "root",
  audit: (settings) => ({ event: "settings", settings: settingsJson(settings) }),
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
      const isChosen = recipients !== undefined || recipientsIn(records).length > 0 || isEncryptionDeclined(records);
      // A schedule that runs already may be set again, as a provisioning script does.
      const { backup_to: to = "none" } = scheduled;
      if (!isChosen && to !== "none" && to !== running?.to) throw noRecipientsError();
      let next = scheduleAfter(running ?? stoppedScheduleIn(records), scheduled, call.context);
      // New recipients start a backup, so that the newest file is one that they can read.
      if (next !== null && recipients !== undefined && recipients !== (recipientsIn(records).join() || "none"))
        next = { ...next, since: call.context.platform.wallTime() };
      const ifRevision = records.get(scheduleRecord)?.revision ?? 0;
      if (next !== null)
        changes.push({ name: scheduleRecord, value: JSON.stringify(isOn ? next : { stopped: next }), ifRevision });
      // Only a stop accepts another directory at the same address, because a provisioning script repeats its settings.
      const result = resultIn(records);
      if (!isOn && result?.directory)
        changes.push({ name: resultRecord, value: JSON.stringify({ ...result, directory: null }) });
      const isEncrypted = recipients !== undefined && recipients !== "none";
      if (isEncrypted || (recipients === "none" && records.get(recipientsRecord) !== null))
        changes.push({ name: recipientsRecord, value: isEncrypted ? recipients : null });
      if (recipients === "none" && !isEncryptionDeclined(records))
        changes.push({ name: declinedRecord, value: "true" });
      if (changes.length === 0 || (await changeRecords(call, changes))) return;
    }
  },
});

function noRecipientsError(): ProaError {
  return invalidRequest(
    "schedule backups",
    "backup_recipients is not set, and an unencrypted backup exposes every value and credential of the cluster",
    'run age-keygen -o identity.txt, and add backup_recipients="$(age-keygen -y identity.txt)"; backup_recipients=none declines encryption',
  );
}

function scheduleAfter(
  current: Schedule | null,
  settings: SettingValues,
  { node, platform }: ServiceContext,
): Schedule | null {
  const { backup_to: to = "none", ...others } = settings;
  if (Object.keys(others).length === 0 && to === "none") return current;
  const { clusterId } = node;
  const since = platform.wallTime();
  const base = to === "none" && current !== null ? current : { ...current, to, since, clusterId };
  const isSameTarget = current?.to === base.to && current.clusterId === base.clusterId;
  const keepsUpTo = isSameTarget ? current.keepsUpTo : { index: node.view(groupZero).appliedIndex, at: since };
  // A default, or the value for another target, says nothing about the retention that the earlier backups need.
  const retention = [others.backup_keep, others.backup_keep_daily, others.backup_keep_weekly];
  return scheduleShape.parse({
    ...base,
    keepsUpTo: retention.includes(undefined) ? keepsUpTo : null,
    ...fieldsOf(others),
  });
}

function fieldsOf(values: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(scheduleFields.flatMap(([name, field]) => (name in values ? [[field, values[name]]] : [])));
}

/** The settings that are fields of `schedule`. */
export function settingsOfSchedule(schedule: Readonly<Record<string, unknown>> | null): SettingValues {
  return Object.fromEntries(schedule === null ? [] : scheduleFields.map(([name, field]) => [name, schedule[field]]));
}
