/** The backup schedule and the result of its last run. Both are cluster records, so every node can report them. */
import { z } from "zod";
import { readJsonText } from "../../lib/json.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import type { Json } from "../../api/types.ts";

export const scheduleRecord = "backup/schedule";
export const resultRecord = "backup/result";

/** Times are milliseconds since 1970. */
const scheduleShape = z.object({
  to: z.string(),
  intervalMs: z.number(),
  keep: z.number(),
  /** When `to` was set. */
  since: z.number(),
  /** The cluster that set `to`. A restored copy must not write to the original's target until an operator says so. */
  clusterId: z.string(),
});

const resultShape = z.object({
  /** The `since` of the schedule that this run belongs to. */
  since: z.number(),
  startedAt: z.number(),
  /** Whether a verified file was written, complete or not. */
  wrote: z.boolean(),
  error: z.string().nullable(),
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

export function resultIn(records: Records): RunResult | null {
  return parseRecord(records, resultRecord, resultShape);
}

/** As this node has applied it. Needs no quorum. */
export function backupStatus(node: NodeService, now: number): BackupStatus {
  const schedule = scheduleIn(node.records);
  if (schedule === null)
    return { state: "off", to: null, interval_ms: null, keep: null, age_ms: null, last: null, error: null };
  const { to, intervalMs, keep, since, clusterId } = schedule;
  const result = resultIn(node.records);
  const last = result?.last ?? null;
  const error = result?.since === since ? result.error : null;
  const ageMs = Math.max(0, now - (last?.at ?? since));
  const stateOf = (): BackupStatus["state"] => {
    if (clusterId !== node.clusterId) return "paused";
    if (error !== null) return "failing";
    if (ageMs > 2 * intervalMs + graceMs) return "overdue";
    return result?.since === since ? "ok" : "pending";
  };
  const lastJson = last && { ...last, at: new Date(last.at).toISOString() };
  return { state: stateOf(), to, interval_ms: intervalMs, keep, age_ms: ageMs, last: lastJson, error };
}

function parseRecord<T>(records: Records, name: string, shape: z.ZodType<T>): T | null {
  const record = records.get(name);
  const json = record === null ? null : readJsonText(record.value);
  return json?.ok === true ? (shape.safeParse(json.value).data ?? null) : null;
}
