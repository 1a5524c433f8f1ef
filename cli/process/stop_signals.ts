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

type Listener = (value: unknown) => void;

/** The listeners that {@link exitOnStopSignals} has installed, by signal. */
const exitListeners = new Map<string, Listener>();

/** Exits at a stop signal, unless the command has its own listener by then. */
export function exitOnStopSignals(): void {
  for (const [signal, exit] of Object.entries(exitOfSignal)) {
    const listener = handleByDefault(signal, () => process.exit(exit));
    exitListeners.set(signal, listener);
  }
}

/**
 * Runs long synchronous work that needs no cleanup. No listener can run meanwhile, so the system ends the process at a
 * stop signal. The first process of a container keeps its listeners, because the system would discard its signals.
 */
export async function runInterruptibly<T>(work: () => T): Promise<T> {
  if (process.pid === 1) return work();
  // Removing a listener can discard a signal that is already caught. Two turns include one poll for such signals.
  for (let turn = 0; turn < 2; turn++) await new Promise((resolve) => setImmediate(resolve));
  for (const [signal, listener] of exitListeners) process.off(signal, listener);
  try {
    return work();
  } finally {
    for (const [signal, listener] of exitListeners) process.on(signal, listener);
  }
}

/** Handles an event of the process only while it has no other listener. Returns the listener. */
export function handleByDefault(event: string, handle: Listener): Listener {
  const listener: Listener = (value) => {
    if (process.listenerCount(event) === 1) handle(value);
  };
  process.on(event, listener);
  return listener;
}
