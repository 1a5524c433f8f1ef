/** The trace of a run: an optional line for each event, and a hash that distinguishes runs. */

export class Trace {
  /** Equal for two runs with the same events at the same times. */
  hash = 0;

  /** Without `write`, no lines are formatted and only the hash is kept. */
  constructor(
    private readonly now: () => number,
    private write: ((line: string) => void) | null,
  ) {}

  /** Writes no further lines. */
  end(): void {
    this.write = null;
  }

  /** Records an event. `fingerprint` distinguishes it from similar events in the hash, and `line` describes it. */
  note(fingerprint: number, line: () => string): void {
    const time = this.now();
    this.hash = mix(mix(this.hash, (time * 1000) | 0), fingerprint);
    if (this.write !== null) this.write(`${time.toFixed(3).padStart(10)} ${line()}`);
  }
}

function mix(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x9e3779b1);
  return product ^ (product >>> 15);
}
