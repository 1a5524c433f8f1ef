/** Alarms as nodes exchange them and as `GET /api/status` lists them. See docs/operating/troubleshooting.md. */
import { durationText } from "../time/duration.ts";

export const alarmKinds = ["NOSPACE", "NOMEMORY", "CORRUPT", "MISMATCH", "ROLLBACK", "CLONE"] as const;

export type AlarmKind = (typeof alarmKinds)[number];

/** What raised a NOSPACE or NOMEMORY alarm, or a CORRUPT or ROLLBACK alarm that does not stop its node. */
export const alarmCauses = [
  "disk_low",
  "manual_alarm",
  "data_too_large",
  "key_names_too_large",
  "process_too_large",
  "segment_corrupt",
  "log_incomplete",
] as const;

export type AlarmCause = (typeof alarmCauses)[number];

export interface Alarm {
  readonly kind: AlarmKind;
  /** The affected node, which need not be the node that raised the alarm; 0 for all nodes. */
  readonly node: number;
  readonly message: string;
  readonly cause?: AlarmCause | undefined;
  /** Whether dropping history can clear a disk or memory alarm. */
  readonly history_suffices?: boolean | undefined;
  /** The same for deleting keys. */
  readonly deletion_suffices?: boolean | undefined;
}

/** One node's view of health. Field names are a contract. */
export interface HealthStatus {
  /** The active alarms of the whole cluster. */
  readonly alarms: readonly Alarm[];
  /** Spaces other than `default` that have no working leader. */
  readonly unavailable_spaces: readonly string[];
  /** Omitted if there are none. */
  readonly stalled_disks?: readonly StalledDisk[] | undefined;
}

/** A node that runs, but whose disk completes no write. */
export interface StalledDisk {
  readonly node: number;
  readonly stalled_ms: number;
}

/** A sentence without a full stop. */
export function stalledDiskText({ node, stalled_ms: ms }: StalledDisk, name = `node ${node}`): string {
  return `the disk of ${name} is stalled: it has completed no write for ${durationText(ms, "rounded")}`;
}

/** The least that must be given up to clear a disk or memory alarm; null unless giving up data is known to clear it. */
export function dataToDrop(alarm: Alarm): "history" | "keys" | null {
  if (alarm.history_suffices === true) return "history";
  return alarm.deletion_suffices === true ? "keys" : null;
}

/** Whether the alarm makes the node's spaces reject writes that add data. */
export function blocksWrites({ kind }: Alarm): boolean {
  return kind === "NOSPACE" || kind === "NOMEMORY";
}

/** Whether the alarm blocks writes in a space with these members. */
export function blocksSpace(alarm: Alarm, members: readonly number[]): boolean {
  return blocksWrites(alarm) && (alarm.node === 0 || members.includes(alarm.node));
}

/** Whether the alarm makes the node reject all reads and writes. */
export function stopsNode({ kind, cause }: Alarm): boolean {
  return (kind === "CORRUPT" && cause !== "segment_corrupt") || (kind === "ROLLBACK" && cause !== "log_incomplete");
}

/** Followed by a node id, names the cluster record of a NOSPACE alarm that an operator activated. */
export const manualAlarmPrefix = "alarms/nospace/";

/**
 * A repair raises the boot count by this much. Peers ignore a node whose count has gone back, and an old copy of the
 * disk has forgotten starts.
 */
export const skippedBoots = 1000;

/** The message of the one alarm with the cause `segment_corrupt` that the node cannot clear by itself. */
export function corruptDatabaseText(node: number): string {
  return `node ${node} has a corrupt raft.db, and cannot start again`;
}

/** What an operator can do while a node waits to be refilled. `data` is its directory, as a word of a command line. */
export function refillAdvice(data: string): string {
  return (
    "start any missing voter, and the node recovers by itself. Only if no voter can refill it, give up the " +
    `writes that no reachable member has: proa node repair --accept-loss --data ${data}`
  );
}

/** What such a node waits for, as a phrase that follows its name. */
export function awaitedText({
  awaited,
  is_only_voter: isOnlyVoter,
  is_accepted: isAccepted = false,
}: {
  readonly awaited: readonly number[];
  readonly is_only_voter: boolean;
  readonly is_accepted?: boolean | undefined;
}): string {
  if (awaited.length > 0) return `waits for node ${awaited.join(" and node ")}`;
  if (isAccepted) return "waits for the node with the newest log to lead";
  return isOnlyVoter ? "has no other voter that could refill it" : "waits for a leader to refill it";
}
