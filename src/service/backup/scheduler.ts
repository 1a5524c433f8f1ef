/** Runs scheduled backups on the leader of `default`. A new leader continues the schedule from the replicated result. */
import { detach } from "../../net/http/failure_boundary.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import { ownCaller } from "../access/access.ts";
import type { Call } from "../call.ts";
import { changeRecords } from "../cluster/records.ts";
import type { ServiceContext } from "../context.ts";
import { groupZero } from "../group.ts";
import { openBackup } from "./backup_stream.ts";
import { resultIn, resultRecord, type RunResult, type Schedule, scheduleIn } from "./schedule.ts";
import { applyRetention, storeBackup } from "./store_backup.ts";
import { backupName } from "./target.ts";

const tickMs = 1000;
/** The longest wait before a failed run is repeated. */
const retryMs = 60_000;

export class BackupScheduler {
  private readonly stopped = new AbortController();
  private cancelTimer: () => void = () => undefined;
  /** This node's last run. It keeps the interval even if the result could not be replicated. */
  private own: RunResult | null = null;

  constructor(
    private readonly context: ServiceContext,
    private readonly logger: Logger,
  ) {
    this.wait();
  }

  stop(): void {
    this.stopped.abort();
    this.cancelTimer();
  }

  private wait(): void {
    const { clock } = this.context;
    if (this.stopped.signal.aborted) return;
    this.cancelTimer = clock.at(clock.now() + tickMs, () => detach(this.tick().finally(() => this.wait())));
  }

  private async tick(): Promise<void> {
    const { node, platform } = this.context;
    const { role, ready } = node.view(groupZero);
    const schedule = role === "leader" && ready ? scheduleIn(node.records) : null;
    if (schedule === null) return;
    if (![resultIn(node.records), this.own].every((last) => isDue(schedule, last, platform.wallTime()))) return;
    if (schedule.clusterId !== node.clusterId) return;
    const result = await this.run(schedule);
    if (this.stopped.signal.aborted) return;
    this.own = result;
    if (result.error === null)
      this.logger.log("info", "backup written and verified", { address: result.last?.address ?? "" });
    else this.logger.log("error", "backup failed", { reason: result.error });
    await changeRecords(this.newCall(), [{ name: resultRecord, value: JSON.stringify(result) }]).catch(
      (error: unknown) => {
        this.own = { ...result, wrote: false };
        this.logger.log("warn", "backup result not recorded", { reason: String(error) });
      },
    );
  }

  /** Never rejects: no failure of a backup may stop the node. */
  private async run({ to, keep, since, clusterId }: Schedule): Promise<RunResult> {
    const { node, limits, platform } = this.context;
    const startedAt = platform.wallTime();
    const result: RunResult = { since, startedAt, wrote: false, error: null, last: null };
    try {
      const { signal } = this.stopped;
      const target = await platform.openBackupTarget(to, { timeoutMs: limits.snapshotPauseMsMax, signal });
      const backup = await openBackup(this.newCall(), "linearizable");
      const missing = backup.missing.map(({ space }) => space);
      const name = backupName(new Date(startedAt), clusterId, missing.length === 0);
      const bytes = await storeBackup(target, name, backup);
      result.wrote = true;
      if (missing.length === 0) result.last = { at: startedAt, address: target.addressOf(name), bytes, node: node.id };
      await applyRetention(target, name, keep);
      if (missing.length > 0)
        throw new ProaError("NO_QUORUM", `${name} is missing these spaces: ${missing.join(", ")}`);
    } catch (error) {
      result.error = `node ${node.id}: ${error instanceof Error ? error.message : String(error)}`.slice(0, 2000);
    }
    return { ...result, last: result.last ?? resultIn(node.records)?.last ?? null };
  }

  private newCall(): Call {
    const { context } = this;
    return { context, caller: ownCaller, deadline: context.clock.now() + context.limits.timeoutMsDefault };
  }
}

/** The distance is absolute, so that a result from a clock far ahead does not suspend the schedule. */
function isDue({ since, intervalMs }: Schedule, previous: RunResult | null, now: number): boolean {
  if (previous?.since !== since) return true;
  return Math.abs(now - previous.startedAt) >= (previous.wrote ? intervalMs : Math.min(intervalMs, retryMs));
}
