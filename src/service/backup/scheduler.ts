/** Starts scheduled backups on the leader of `default`. A new leader continues the schedule from the replicated result. */
import { BackupRun, backoffMs } from "./backup_run.ts";
import type { ServiceContext } from "../context.ts";
import type { Logger } from "../../lib/logger.ts";
import { detach } from "../../net/http/failure_boundary.ts";
import { groupZero } from "../group.ts";
import { scheduleIn, resultIn, resultRecord, type Schedule, type RunResult } from "./schedule.ts";
import { caRecord } from "../join/join_records.ts";

const tickMs = 1000;

export class BackupScheduler {
  private cancelTimer: () => void = () => undefined;
  /** This node's last run. It keeps the interval even if its result could not be replicated. */
  private run: BackupRun | null = null;

  constructor(
    private readonly context: ServiceContext,
    private readonly logger: Logger,
  ) {
    this.wait();
  }

  /** Resolves when an upload in progress has been aborted. */
  stop(): Promise<void> {
    this.cancelTimer();
    return this.run?.cancel() ?? Promise.resolve();
  }

  private wait(): void {
    const { clock } = this.context;
    this.cancelTimer = clock.at(clock.now() + tickMs, () => {
      this.wait();
      this.tick();
    });
  }

  private tick(): void {
    const { context, logger, run } = this;
    const { node, platform } = context;
    const { role, ready } = node.view(groupZero);
    // A target that hangs must not delay the backups to its successor.
    if (run?.isBusy === true && run.isScheduled) return;
    if (run?.isBusy === true) detach(run.cancel());
    const schedule = role === "leader" && ready ? scheduleIn(node.records) : null;
    if (schedule?.clusterId !== node.clusterId) return;
    const recorded = resultIn(node.records);
    if (
      [recorded, run?.result ?? null].every(
        (last) => isDue(schedule, last, platform.wallTime()) || precedesCa(last, node.records),
      )
    ) {
      const previous = run?.isCurrent === true ? run : null;
      const options = { context, logger, known: previous?.known ?? [] };
      this.run = new BackupRun(schedule, previous?.result ?? recorded, options);
      this.run.start();
    } else if (run?.isCurrent === true) run.retryIfDue();
  }
}

/** The distance is absolute, so that a result from a clock far ahead does not suspend the schedule. */
function isDue({ since, intervalMs }: Schedule, previous: RunResult | null, now: number): boolean {
  if (previous?.since !== since) return true;
  const { wrote, durationMs, failures, startedAt } = previous;
  return (
    Math.abs(now - startedAt) >=
    Math.min(intervalMs, wrote && failures === 0 ? Infinity : durationMs + backoffMs(failures))
  );
}

/** Each step of a rotation is followed by a backup, so that the newest backup never restores a CA that has ended. */
function precedesCa(run: RunResult | null, records: ServiceContext["node"]["records"]): boolean {
  const revision = run?.recordsRevision ?? records.get(resultRecord)?.revision ?? 0;
  return revision < (records.get(caRecord)?.revision ?? 0);
}
