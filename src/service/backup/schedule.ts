/** The backup schedule, its recipients and the result of its last run. All are cluster records, so every node can report them. */
import { z } from "zod";
import { type ScheduleSettings, settingRows } from "../../lib/cluster/cluster_settings.ts";
import { errorReasons } from "../../lib/errors.ts";
import { readJsonText } from "../../lib/text/json.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import type { Json } from "../../api/types.ts";

export const scheduleRecord = "backup/schedule";
/** The public keys that backups are encrypted to, separated by commas. They also apply without a schedule. */
export const recipientsRecord = "backup/recipients";
/** Exists once an operator has set `backup_recipients=none`. It is a record of its own, because every word of the recipients is a key. */
export const declinedRecord = "backup/declined";
export const resultRecord = "backup/result";

/** A schedule that was stored before a setting existed has the default of that setting. */
const settingShapes = Object.fromEntries(
  [...settingRows.values()].flatMap(({ field, default: value }): [string, z.ZodType][] => {
    const shape = typeof value === "string" ? z.string().default(value) : z.number().default(value);
    return field === undefined ? [] : [[field, shape]];
  }),
) as { readonly [Field in keyof ScheduleSettings]: z.ZodType<ScheduleSettings[Field]> };

/** Times are milliseconds since 1970. */
export const scheduleShape = z.object({
  to: z.string(),
  ...settingShapes,
  /** When `to` or the recipients were set. */
  since: z.number(),
  /** The cluster that set `to`. A restored copy must not write to the original's target until an operator says so. */
  clusterId: z.string(),
  /** When the target was chosen without a whole retention. The retention of its earlier backups is unknown, so they stay. */
  keepsUpTo: z.object({ index: z.number(), at: z.number() }).nullable().default(null),
});

/** The record while backups are off. Format (0.3.0): the record is absent instead. */
const stoppedShape = z.object({ stopped: scheduleShape });

const resultShape = z.object({
  /** The `since` of the schedule that this run belongs to. */
  since: z.number(),
  startedAt: z.number(),
  /** The revision of the cluster records at the start. Format (0.3.0): a result lacks it. */
  recordsRevision: z.number().optional(),
  /** Whether the run has left a file, complete or not. The next file is then due only after the interval. */
  wrote: z.boolean(),
  /** This field and the next are null if the step was not attempted. */
  verified: z.boolean().nullable().default(null),
  pruned: z.boolean().nullable().default(null),
  /** The number of consecutive runs that have left no file, and how long after its start the last one failed. */
  failures: z.number().default(0),
  durationMs: z.number().default(0),
  /** Where `last` was written. Null for a bucket, and once the schedule was stopped or has another address. */
  directory: z.object({ mountPoint: z.string(), inode: z.string() }).nullable().default(null),
  /** Why the target has backups that the retention does not apply to. */
  unpruned: z.string().nullable().default(null),
  /** The time of the newest backup that an earlier cluster with the same id has written. */
  foreignUpTo: z.number().nullable().default(null),
  error: z.string().nullable(),
  /** Of the first error. A reason that only a newer node knows is dropped. */
  reason: z.enum(errorReasons).optional().catch(undefined),
  /** The last complete, verified backup. */
  last: z.object({ at: z.number(), address: z.string(), bytes: z.number(), node: z.number() }).nullable(),
});

export type Schedule = z.infer<typeof scheduleShape>;
export type RunResult = z.infer<typeof resultShape>;

export type BackupStatus = Json<"backupStatus">;

/** A backup is overdue after two intervals plus this much. deploy/prometheus/proa_rules.yml uses the same rule. */
const graceMs = 5 * 60_000;

type Records = NodeService["records"];

export function scheduleIn(records: Records): Schedule | null {
  return parseRecord(records, scheduleRecord, scheduleShape);
}

/** The schedule that was turned off; null while one is on. */
export function stoppedScheduleIn(records: Records): Schedule | null {
  return parseRecord(records, scheduleRecord, stoppedShape)?.stopped ?? null;
}

export function resultIn(records: Records): RunResult | null {
  return parseRecord(records, resultRecord, resultShape);
}

export function recipientsIn(records: Records): readonly string[] {
  return records.get(recipientsRecord)?.value.split(",") ?? [];
}

/** Whether an operator has chosen unencrypted backups. */
export function isEncryptionDeclined(records: Records): boolean {
  return records.get(declinedRecord) !== null && recipientsIn(records).length === 0;
}

/** As this node has applied it. Needs no quorum. */
export function backupStatus(node: NodeService, now: number): BackupStatus {
  const schedule = scheduleIn(node.records);
  const recipients = [...recipientsIn(node.records)];
  const encryption = { recipients, ...(isEncryptionDeclined(node.records) && { encryption_declined: true as const }) };
  if (schedule === null) {
    const unset = { to: null, interval_ms: null, keep: null, keep_daily: null, keep_weekly: null };
    return {
      state: "off",
      ...unset,
      ...encryption,
      age_ms: null,
      last: null,
      last_run: null,
      error: null,
      warning: null,
    };
  }
  const { to, intervalMs, keep, keepDaily, keepWeekly, since, clusterId } = schedule;
  const result = resultIn(node.records);
  const last = result?.last ?? null;
  const run = result?.since === since ? result : null;
  const error = run?.error ?? null;
  const ageMs = Math.max(0, now - (last?.at ?? since));
  const stateOf = (): BackupStatus["state"] => {
    if (clusterId !== node.clusterId) return "paused";
    if (error !== null) return "failing";
    if (ageMs > 2 * intervalMs + graceMs) return "overdue";
    return run === null ? "pending" : "ok";
  };
  return {
    state: stateOf(),
    to,
    interval_ms: intervalMs,
    keep,
    keep_daily: keepDaily,
    keep_weekly: keepWeekly,
    ...encryption,
    age_ms: ageMs,
    last: last && { ...last, at: new Date(last.at).toISOString() },
    last_run: run && {
      at: new Date(run.startedAt).toISOString(),
      written: run.wrote,
      verified: run.verified,
      pruned: run.pruned,
    },
    error,
    ...(run?.reason && { reason: run.reason }),
    warning: null,
    ...(run?.unpruned && { unpruned: run.unpruned }),
  };
}

function parseRecord<T>(records: Records, name: string, shape: z.ZodType<T>): T | null {
  const record = records.get(name);
  const json = record === null ? null : readJsonText(record.value);
  return json?.ok === true ? (shape.safeParse(json.value).data ?? null) : null;
}
