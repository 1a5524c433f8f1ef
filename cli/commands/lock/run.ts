/**
 * `proa lock`: runs a program under a lock. The lock is released when the program exits, and losing it stops the
 * program.
 */
import { basename } from "node:path";
import type { Context } from "../../context.ts";
import { usageError } from "../../parser/usage_error.ts";
import { GuardedChild } from "../../process/guarded_child.ts";
import { libraryClient } from "../../client/library.ts";
import { exitOfSignal } from "../../process/stop_signals.ts";
import type { Lock } from "../../../src/client/leases/lock.ts";
import { describeHolders, type LockState } from "../../../src/client/leases/lock_entries.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";
import { requirePosix } from "../../../src/host/processes.ts";
import { isOtherHistory } from "../../../src/client/history_pin.ts";

export interface LockRequest {
  readonly name: string;
  readonly cmd: readonly string[];
  readonly ttl: number;
  readonly holders: number | undefined;
}

const forwardedSignals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Ends the process with the status of the program. */
export async function runLocked(request: LockRequest, context: Context): Promise<void> {
  const { name, cmd, ttl: ttlMs, holders } = request;
  const [program, ...programArguments] = cmd;
  if (program === undefined) {
    const hint = ["ls", "list", "show", "status", "info"].includes(name)
      ? ["to list the locks: ", proa`locks`]
      : `name it after --, as in proa lock ${quoteWord(name)} -- ./backup.sh`;
    throw usageError("lock", "the program is missing", hint);
  }
  requirePosix("lock", "/bin/sh and process groups to stop the program when the lock is lost");
  const signals = new SignalForwarder();
  using client = libraryClient(context);
  let child: GuardedChild | null = null;
  const lock = await client
    .lock(name, {
      ttlMs,
      holders,
      timeoutMs: context.globals.timeoutMs ?? undefined,
      signal: signals.stop.signal,
      command: publicName(program),
      onWaiting: (state) => context.output.note(waitingNote(state)),
      onRenewed: ({ heldUntil }) => void child?.setDeadline(heldUntil),
    })
    .catch((error: unknown) => {
      signals.exitIfStopped();
      throw error;
    });
  context.output.trace(`holds ${name}, token ${lock.token}, key ${lock.key}`);
  const env = {
    ...process.env,
    PROA_LOCK_NAME: name,
    PROA_LOCK_KEY: lock.key,
    PROA_LOCK_TOKEN: String(lock.token),
  };
  try {
    child = await GuardedChild.start({ program, programArguments, env, until: lock.heldUntil });
  } catch (error) {
    await release(lock, context);
    throw error;
  }
  process.exitCode = await supervise(lock, { child, signals }, context);
  process.exit();
}

/**
 * The part of a command that other users of the lock may see. Arguments can hold secrets, and so can a variable
 * assignment or a whole command line that was passed as the program by mistake.
 */
function publicName(program: string): string {
  return /[\s=]/.test(program) ? "" : basename(program);
}

function waitingNote(lock: LockState): string {
  const others = lock.waiters.length - 1;
  const queue = others > 0 ? `; ${others} more ${others === 1 ? "is" : "are"} waiting` : "";
  return `proa: waiting for the lock ${lock.name}, held by ${describeHolders(lock)}${queue}`;
}

/** The status to exit with. Throws LOCK_LOST. */
async function supervise(
  lock: Lock,
  { child, signals }: { readonly child: GuardedChild; readonly signals: SignalForwarder },
  context: Context,
): Promise<number> {
  signals.forwardTo((signal) => child.forward(signal));
  const onLost = (): void => child.end({ killAt: lock.heldUntil });
  if (lock.lost.aborted) onLost();
  else lock.lost.addEventListener("abort", onLost);
  const status = await child.ended;
  if (isOtherHistory(lock.lost.reason)) await release(lock, context); // a restore has kept its entry
  lock.check(); // the program may have been stopped because the lock was lost
  await release(lock, context);
  return status;
}

async function release(lock: Lock, context: Context): Promise<void> {
  try {
    await lock.release();
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    context.output.note(`could not release the lock ${lock.name}, which will expire with its lease: ${error.message}`);
  }
}

/** A signal ends the wait for the lock. Once the program runs, signals are forwarded to it. */
class SignalForwarder {
  readonly stop = new AbortController();
  private signal: (typeof forwardedSignals)[number] | null = null;
  private forward: ((signal: (typeof forwardedSignals)[number]) => void) | null = null;

  constructor() {
    for (const signal of forwardedSignals) {
      process.on(signal, () => {
        if (this.forward !== null) return this.forward(signal);
        this.signal ??= signal;
        this.stop.abort(new Error(signal));
      });
    }
  }

  forwardTo(forward: (signal: (typeof forwardedSignals)[number]) => void): void {
    this.forward = forward;
    if (this.signal !== null) forward(this.signal); // it came while the program was being started
  }

  exitIfStopped(): void {
    if (this.signal === null) return;
    process.exit(this.signal === "SIGHUP" ? 129 : exitOfSignal[this.signal]);
  }
}
