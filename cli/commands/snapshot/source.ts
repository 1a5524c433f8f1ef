/** Where `proa snapshot save` reads spaces from: a running cluster, or the directory of a stopped node. */
import type { ProaError } from "../../../src/lib/errors.ts";

export interface SnapshotSource {
  /** The names of the spaces other than `default`. */
  otherSpaces(): Promise<readonly string[]>;
  /** Passes the saved snapshot of `space` to `onChunk`. Rejects with a `ProaError` unless all of it was passed. */
  read(space: string, onChunk: (bytes: Uint8Array) => void): Promise<ReadReport | null>;
}

/** The source's report on a space that it has read. */
export interface ReadReport {
  readonly facts: Readonly<Record<string, unknown>>;
  readonly text: string;
  /** Set if corruption made the source leave out the end of the log, or if the data is quarantined. */
  readonly corruption: ProaError | null;
}
