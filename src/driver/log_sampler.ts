/** Estimates how far back in the log a number of entries or bytes reaches, from a few sampled entries. */
import type { Entry, EntryId, Index } from "../raft/mod.ts";

/** A length of log, in entries or in bytes of payload: whichever is reached first. */
export interface LogSpan {
  readonly entries: number;
  readonly bytes: number;
}

/** The number of samples across the longest stretch. */
const samplesMax = 64;

interface Sample {
  readonly index: Index;
  /** Payload bytes from the start of the trail through entry `index`. */
  readonly bytes: number;
}

export class LogSampler {
  /** Ascending. The first one is where the trail begins. */
  private readonly samples: Sample[];
  private last: Sample;

  /** The trail begins after `start`, and reaches back at least `spanMax` once it is long enough. */
  constructor(
    private readonly spanMax: LogSpan,
    start: Index,
  ) {
    this.last = { index: start, bytes: 0 };
    this.samples = [this.last];
  }

  /** Records the next entry of the log. */
  add(entry: EntryId & Pick<Entry, "payload">): void {
    this.last = { index: entry.index, bytes: this.last.bytes + entry.payload.length };
    const lastSample = this.samples.at(-1);
    const { entries, bytes } = this.spanMax;
    const isSampleDue =
      lastSample === undefined ||
      entry.index - lastSample.index >= entries / samplesMax ||
      this.last.bytes - lastSample.bytes >= bytes / samplesMax;
    if (!isSampleDue) return;
    this.samples.push(this.last);
    while (!isWithin(this.samples[0], this.last, this.spanMax)) this.samples.shift();
  }

  /** The oldest sampled entry within `span` of the end; never before the start of the trail. */
  oldestWithin(span: LogSpan): Index {
    return this.samples.find((sample) => isWithin(sample, this.last, span))?.index ?? this.last.index;
  }
}

function isWithin(sample: Sample | undefined, last: Sample, { entries, bytes }: LogSpan): boolean {
  return sample !== undefined && last.index - sample.index <= entries && last.bytes - sample.bytes <= bytes;
}
