/** The keys, values and leases of the run. Their counts and lengths are known, so that responses can be checked. */
import { type Random, seededRandom } from "../../src/lib/random.ts";

/** Keys with consecutive numbers, whose values have the same length. */
export class Span {
  constructor(
    readonly prefix: string,
    readonly shape: { readonly count: number; readonly valueBytes: number },
    private readonly first = 0,
  ) {}

  get count(): number {
    return this.shape.count;
  }

  get valueBytes(): number {
    return this.shape.valueBytes;
  }

  get range(): { readonly start: string; readonly end: string } {
    return { start: this.key(0), end: this.key(this.count) };
  }

  get keys(): readonly string[] {
    return Array.from({ length: this.count }, (_, index) => this.key(index));
  }

  key(index: number): string {
    return `${this.prefix}${String(this.first + index).padStart(8, "0")}`;
  }

  slice({ from, count }: { readonly from: number; readonly count: number }): Span {
    return new Span(this.prefix, { ...this.shape, count: Math.min(count, this.count - from) }, this.first + from);
  }

  /** Splits the span into parts of at most `count` keys. */
  parts(count: number): readonly Span[] {
    return Array.from({ length: Math.ceil(this.count / count) }, (_, part) =>
      this.slice({ from: part * count, count }),
    );
  }

  /** A random part with at least one key, within the limits. */
  draw(random: Random, { bytesMax = Infinity, countMax = Infinity }): Span {
    const count = Math.max(1, Math.min(this.count, countMax, Math.floor(bytesMax / this.valueBytes)));
    return this.slice({ from: random.integer(0, this.count - count), count });
  }
}

/** The keys of a space that never change. */
export interface Dataset {
  /** Values below 512 bytes, which a node keeps in memory. */
  readonly small: readonly Span[];
  readonly large: readonly Span[];
}

/** The leases of the space `default` have the ids 1 to `leaseCount`. */
export const leaseCount = 5000;
/** The keys of lease 1, which are part of the small values. */
export const leasedKeys = new Span("data/leased/", { count: 10_000, valueBytes: 20 });
/** The key that the quiet client reads. */
export const quietKeys = new Span("quiet/", { count: 1, valueBytes: 100 });
/** The lease that the quiet client renews. */
export const quietLease = 2;

/** The space `default` holds `dataBytes`. Any other space holds a twentieth of that in addition. */
export function datasetOf(space: string, dataBytes: number): Dataset {
  const scale = space === "default" ? 1 : 0.05;
  const small = [
    new Span("data/100/", { count: 30_000 * scale, valueBytes: 100 }),
    new Span("data/500/", { count: 20_000 * scale, valueBytes: 500 }),
    ...(space === "default" ? [leasedKeys] : []),
  ];
  const largeBytes = small.reduce((rest, span) => rest - span.count * span.valueBytes, dataBytes * scale);
  const large = [
    { valueBytes: 4096, share: 0.15 },
    { valueBytes: 65_536, share: 0.35 },
    { valueBytes: 1e6, share: 0.5 },
  ].map(
    ({ valueBytes, share }) =>
      new Span(`data/${valueBytes}/`, {
        count: Math.max(1, Math.round((largeBytes * share) / valueBytes)),
        valueBytes,
      }),
  );
  return { small, large };
}

const sourceBytes = 8 * 2 ** 20;
const sourceRandom = seededRandom(1);
/** Letters, control characters that take six bytes each in JSON, and binary data. */
const sources = [
  { min: 97, max: 122 },
  { min: 1, max: 47 },
  { min: 0, max: 255 },
].map(({ min, max }) =>
  Buffer.alloc(
    sourceBytes,
    Uint8Array.from({ length: 1_000_003 }, () => sourceRandom.integer(min, max)),
  ),
);

/** A view of shared bytes. Consecutive variants alternate between the three kinds of content. */
export function valueOf({ variant, bytes }: { readonly variant: number; readonly bytes: number }): Buffer {
  const offset = (variant * 7919) % (sourceBytes - bytes);
  return (sources[variant % sources.length] as Buffer).subarray(offset, offset + bytes);
}

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.integer(0, choices.length - 1)] as T;
}
