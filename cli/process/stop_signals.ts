/** The signals that request a graceful stop of a long-running command. The command decides how to stop. */

/** The exit status of a process ended by a signal, following the shell convention. */
export const exitOfSignal = { SIGINT: 130, SIGTERM: 143 } as const;

type StopSignal = keyof typeof exitOfSignal;

/**
 * Resolves to the exit status of the first accepted signal. A second signal exits the process immediately. `accepts`
 * decides whether to accept a signal at the time it arrives.
 */
export function firstStopSignal(accepts: (signal: StopSignal) => boolean = () => true): Promise<number> {
  return new Promise((resolve) => {
    let isStopRequested = false;
    for (const signal of ["SIGINT", "SIGTERM"] as const) {
      process.on(signal, () => {
        if (!accepts(signal)) return;
        if (isStopRequested) process.exit(exitOfSignal[signal]);
        isStopRequested = true;
        resolve(exitOfSignal[signal]);
      });
    }
  });
}

/** Exits at a stop signal, unless the command has its own listener by then. */
export function exitOnStopSignals(): void {
  for (const [signal, exit] of Object.entries(exitOfSignal)) handleByDefault(signal, () => process.exit(exit));
}

/** Handles an event of the process only while it has no other listener. */
export function handleByDefault(event: string, handle: (value: unknown) => void): void {
  process.on(event, (value: unknown) => {
    if (process.listenerCount(event) === 1) handle(value);
  });
}
