/**
 * One scheduled backup: write, verify, record the result, prune. Each step has its own outcome. The steps after the write
 * are repeated for the same file, so that their failures never cause more backups.
 */
import { dirname, resolve } from "node:path";
import type { ServiceContext } from "../context.ts";
import type { Logger } from "../../lib/logger.ts";
import { type StoredBackup, shortClusterId, parseBackupName, listBackups } from "./listing.ts";
import { type WrittenBackup, writeBackup, isIntact } from "./store_backup.ts";
import { type RunResult, type Schedule, scheduleIn, recipientsIn, resultIn, resultRecord } from "./schedule.ts";
import { groupZero } from "../group.ts";
import type { BackupTarget } from "./target.ts";
import { ProaError } from "../../lib/errors.ts";
import { openBackup } from "./backup_stream.ts";
import { expiredBackups } from "./retention.ts";
import { changeRecords } from "../cluster/records.ts";
import type { Call } from "../call.ts";
import { ownCaller } from "../access/access.ts";
import { detach } from "../../net/http/failure_boundary.ts";
import { isError } from "../../lib/system_errors.ts";

/** One part of an upload, and what is read ahead of it. */
const bufferBytes = 16 * 1024 * 1024;

export interface RunOptions {
  readonly context: ServiceContext;
  readonly logger: Logger;
  /** The backups whose headers an earlier run has read. */
  readonly known: readonly StoredBackup[];
}

type Step = "write" | "verify" | "prune";

const foreignBackupsText = "the target has backups of an earlier cluster with the same id: move them away";
const earlierBackupsText =
  "backups from before backup_to was set exceed the retention: to prune them, set backup_keep, backup_keep_daily and backup_keep_weekly in one command";

/** The wait after the given number of consecutive failures. */
export function backoffMs(failures: number): number {
  return 15_000 * 2 ** Math.min(20, Math.max(0, failures - 1));
}

export class BackupRun {
  known: readonly StoredBackup[];
  /** The start times of the results that this run may replace. */
  private readonly predecessors: readonly (number | undefined)[];
  private readonly startedAt: number;
  private readonly recordsRevision: number;
  private durationMs = 0;
  private file: WrittenBackup | null = null;
  /** The spaces that the file lacks. */
  private missing: readonly string[] = [];
  /** Null for a step that has succeeded. */
  private readonly errors = new Map<Step, Error | null>();
  /** Whether no earlier run has used the target. */
  private readonly isTargetNew: boolean;
  /** The directory of `last`, and that of this run's file. */
  private lastDirectory: RunResult["directory"];
  private directory: RunResult["directory"] = null;
  private unpruned: string | null;
  private foreignUpTo: number | null;
  private last: RunResult["last"];
  private readonly earlierFailures: number;
  private retries = 0;
  /** On the monotonic clock. */
  private retryAt = Infinity;
  private isOutOfRoom = false;
  private readonly cancelled = new AbortController();
  private work: Promise<void> | null = null;

  constructor(
    private readonly schedule: Schedule,
    previous: RunResult | null,
    private readonly options: RunOptions,
  ) {
    const { node, platform } = options.context;
    const isSameSchedule = previous?.since === schedule.since;
    this.known = options.known;
    this.predecessors = [previous?.startedAt, resultIn(node.records)?.startedAt];
    this.startedAt = platform.wallTime();
    this.recordsRevision = node.records.revision;
    this.last = previous?.last ?? null;
    this.isTargetNew = !isSameSchedule && (this.last === null || dirname(this.last.address) !== resolve(schedule.to));
    this.lastDirectory = this.isTargetNew ? null : (previous?.directory ?? null);
    this.unpruned = isSameSchedule ? previous.unpruned : null;
    this.foreignUpTo = previous?.foreignUpTo ?? null;
    this.earlierFailures = isSameSchedule ? previous.failures : 0;
  }

  get result(): RunResult {
    const {
      errors,
      file,
      missing,
      startedAt,
      durationMs,
      lastDirectory: directory,
      unpruned,
      foreignUpTo,
      last,
    } = this;
    const outcomeOf = (step: Step): boolean | null => (errors.has(step) ? errors.get(step) === null : null);
    const reasons = [
      ...[...errors].flatMap(([step, error]) =>
        error === null ? [] : [`${step} failed: ${error.message.slice(0, 1000)}`],
      ),
      ...(file === null || missing.length === 0 ? [] : [`${file.name} is missing these spaces: ${missing.join(", ")}`]),
    ];
    return {
      ...{ since: this.schedule.since, startedAt, durationMs, directory, unpruned, foreignUpTo, last },
      ...{ wrote: file !== null, verified: outcomeOf("verify"), pruned: outcomeOf("prune") },
      recordsRevision: this.recordsRevision,
      failures: file === null || missing.length > 0 ? this.earlierFailures + 1 : 0,
      error: reasons.length === 0 ? null : `node ${this.options.context.node.id}: ${reasons.join("; ")}`.slice(0, 4000),
      reason: errors.values().find((error) => error instanceof ProaError)?.reason,
    };
  }

  get isBusy(): boolean {
    return this.work !== null;
  }

  /** False once the target or the recipients were set again. */
  get isScheduled(): boolean {
    return scheduleIn(this.options.context.node.records)?.since === this.schedule.since;
  }

  /** False while this node does not lead, and once another run or target has taken over. The run then changes nothing. */
  get isCurrent(): boolean {
    const { node } = this.options.context;
    if (this.cancelled.signal.aborted || !node.isEstablishedLeader(groupZero)) return false;
    const isNewest = [this.startedAt, ...this.predecessors].includes(resultIn(node.records)?.startedAt);
    return isNewest && this.isScheduled;
  }

  start(): void {
    this.begin(this.writeAndFinish());
  }

  retryIfDue(): void {
    if (this.options.context.clock.now() >= this.retryAt) this.begin(this.finish());
  }

  /** Resolves when the work in progress has ended. */
  async cancel(): Promise<void> {
    this.cancelled.abort();
    await this.work;
  }

  private begin(work: Promise<void>): void {
    this.work = work.finally(() => (this.work = null));
    detach(this.work);
  }

  private async writeAndFinish(): Promise<void> {
    const { clock } = this.options.context;
    const begunAt = clock.now();
    await this.attempt("write", (target) => this.write(target));
    this.durationMs = Math.round(clock.now() - begunAt);
    await this.finish();
  }

  private async finish(): Promise<void> {
    const { context, logger } = this.options;
    const isDone = (step: Step): boolean => this.errors.get(step) === null;
    const { file } = this;
    if (file !== null && !isDone("verify")) await this.attempt("verify", (target) => this.verify(target, file));
    // The result comes first, so that the next leader knows which backup it must not delete.
    await this.record();
    if ((this.file !== null || this.isOutOfRoom) && this.isCurrent)
      await this.attempt("prune", (target) => this.prune(target));
    const isRecorded = await this.record();
    const isFinished = isRecorded && (this.file === null || (isDone("verify") && isDone("prune")));
    this.retryAt = isFinished ? Infinity : context.clock.now() + backoffMs(++this.retries);
    if (this.cancelled.signal.aborted) return;
    const { error, last } = this.result;
    if (error === null) logger.log("info", "backup written and verified", { address: last?.address ?? "" });
    else logger.log("error", "backup failed", { reason: error });
  }

  /** Never rejects: no failure of a backup may stop the node. */
  private async attempt(step: Step, work: (target: BackupTarget) => Promise<void>): Promise<void> {
    const { context } = this.options;
    const { signal } = this.cancelled;
    const { node, limits, platform, start } = context;
    const { to } = this.schedule;
    const reserveBytes = (): number => node.health.diskReserveBytes();
    const dataDisk = start === null ? undefined : { directory: start.directory, reserveBytes };
    const stopCounting = context.memory.addGauge(() => bufferBytes);
    try {
      await work(await platform.openBackupTarget(to, { timeoutMs: limits.backupStallMsMax, signal, dataDisk }));
      this.errors.set(step, null);
    } catch (error) {
      this.isOutOfRoom ||= error instanceof ProaError && error.code === "DISK_FAILED";
      this.errors.set(step, isError(error) ? error : new Error(String(error)));
    } finally {
      stopCounting();
    }
  }

  private async write(target: BackupTarget): Promise<void> {
    const { node } = this.options.context;
    const { last, lastDirectory } = this;
    const history = {
      isNew: this.isTargetNew,
      last: last && lastDirectory && { ...lastDirectory, address: last.address, isOfThisHost: last.node === node.id },
    };
    this.directory = (await target.prepare?.(history)) ?? null;
    const backup = await openBackup(this.newCall(), "linearizable");
    const recipients = recipientsIn(node.records);
    this.missing = backup.missing.map(({ space }) => space);
    this.file = await writeBackup(target, backup, {
      ...{ at: this.startedAt, cluster: shortClusterId(node.clusterId), index: backup.index, recipients },
      ...{ complete: this.missing.length === 0, encrypted: recipients.length > 0 },
    });
  }

  private async verify(target: BackupTarget, file: WrittenBackup): Promise<void> {
    const { name, bytes, complete } = file;
    if (!(await isIntact(target, file))) {
      const message = `${name} did not match its digest when it was read back`;
      await target.remove(name).catch((error: unknown) => {
        throw new ProaError("DATA_CORRUPT", `${message}, and could not be deleted: ${String(error)}`);
      });
      this.file = null;
      throw new ProaError("DATA_CORRUPT", `${message}, and was deleted`);
    }
    const { id } = this.options.context.node;
    if (!complete) return;
    this.last = { at: this.startedAt, address: target.addressOf(name), bytes, node: id };
    this.lastDirectory = this.directory;
  }

  /** Never deletes this run's file, the last verified backup, or the backups of another cluster. */
  private async prune(target: BackupTarget): Promise<void> {
    const { node } = this.options.context;
    const { file } = this;
    const cluster = shortClusterId(node.clusterId);
    const isOwn = (name: string): boolean => parseBackupName(name)?.cluster === cluster;
    this.known = await listBackups(target, [...this.known, ...(file === null ? [] : [file])]);
    const own = this.known.filter((backup) => backup.cluster === cluster && isOwn(backup.name));
    const isProtected = (name: string): boolean =>
      name === file?.name ||
      [this.last, resultIn(node.records)?.last].some((last) => last?.address.includes(name) === true);
    const failures: unknown[] = [];
    for (const { name } of this.selectExpired(own)) {
      if (!this.isCurrent || isProtected(name)) continue;
      await target.remove(name).catch((error: unknown) => {
        // These may concern only this file, as under Object Lock. An unreachable target would delay each further file.
        if (!(error instanceof ProaError) || !["FORBIDDEN", "LOCAL_RESOURCE"].includes(error.code)) throw error;
        failures.push(error);
      });
    }
    // Listing unfinished uploads takes a permission that backups do not otherwise need.
    if (this.isCurrent) await target.removeUnfinished(isOwn).catch(() => undefined);
    if (failures.length > 0) throw failures[0];
  }

  /** Applies the retention to the backups that it was set for, and reports the others. All have this cluster's id. */
  private selectExpired(backups: readonly StoredBackup[]): readonly StoredBackup[] {
    const { context, logger } = this.options;
    const { node } = context;
    const { since, keepsUpTo, ...retention } = scheduleIn(node.records) ?? this.schedule;
    // A cluster that is founded again with the same servers, or restored again from the same file, gets the same id. The
    // backups of its predecessor are recognizable only until this log reaches their index, so the result records them.
    const { appliedIndex } = node.view(groupZero);
    for (const { index, at } of backups)
      if ((index ?? 0) > appliedIndex && at < since) this.foreignUpTo = Math.max(this.foreignUpTo ?? at, at);
    const own = backups.filter(({ at }) => at > (this.foreignUpTo ?? -Infinity));
    const expired = expiredBackups(own, retention);
    const selected = expired.filter(
      ({ index, at }) => keepsUpTo === null || (index === null ? at >= keepsUpTo.at : index > keepsUpTo.index),
    );
    const reasons = [
      ...(own.length < backups.length ? [foreignBackupsText] : []),
      ...(selected.length < expired.length ? [earlierBackupsText] : []),
    ];
    const reason = reasons.join("; ") || null;
    if (reason !== null && reason !== this.unpruned) logger.log("warn", "backups not pruned", { reason });
    this.unpruned = reason;
    return selected;
  }

  /** Returns false if the result has to be recorded again. */
  private async record(): Promise<boolean> {
    const { context, logger } = this.options;
    const value = JSON.stringify(this.result);
    if (!this.isCurrent) return false;
    if (context.node.records.get(resultRecord)?.value === value) return true;
    return changeRecords(this.newCall(), [{ name: resultRecord, value }]).catch((error: unknown) => {
      logger.log("warn", "backup result not recorded", { reason: String(error) });
      return false;
    });
  }

  private newCall(): Call {
    const { context } = this.options;
    return { context, caller: ownCaller, deadline: context.clock.now() + context.limits.timeoutMsDefault };
  }
}
