/** The signals that request a graceful stop of a long-running command. The command decides how to stop. */

/** The exit status of a process ended by a signal, following the shell convention. */
export const exitOfSignal = { SIGINT: 130, SIGTERM: 143 } as const;

export type StopSignal = keyof typeof exitOfSignal;

export class StopSignals {
  /** Resolves with the first accepted signal. A second one exits the process immediately. */
  readonly first: Promise<StopSignal>;

  /** `accepts` decides whether to accept a signal at the time it arrives. */
  constructor(accepts: (signal: StopSignal) => boolean = () => true) {
    this.first = new Promise((resolve) => {
      let isStopRequested = false;
      const listen = (signal: StopSignal): void => {
        process.on(signal, () => {
          if (!accepts(signal)) return;
          if (isStopRequested) process.exit(exitOfSignal[signal]);
          isStopRequested = true;
          resolve(signal);
        });
      };
      listen("SIGINT");
      listen("SIGTERM");
    });
  }
}
