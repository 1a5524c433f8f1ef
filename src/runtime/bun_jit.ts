/** Makes Bun's compiler wait longer than its thresholds say, for the first moments of a process. */

export interface CompilationDelay {
  /** Multiplies the number of calls after which code is compiled. At least 1. */
  readonly factor: number;
  readonly durationMs: number;
}

let timer: NodeJS.Timeout | undefined;

/** Replaces an earlier delay. */
export function delayCompilation({ factor, durationMs }: CompilationDelay): void {
  Bun.unsafe.setJITPolicy(factor);
  clearTimeout(timer);
  timer = setTimeout(() => Bun.unsafe.setJITPolicy(1), durationMs).unref();
}
