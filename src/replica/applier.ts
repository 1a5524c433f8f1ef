/** Committed entries on their way into the state machine: at once as a rule, over several turns where a heavy command stands among them. */
import { release } from "../lib/release.ts";
import { RingQueue } from "../lib/ring_queue.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import type { Machine } from "./machine.ts";
import type { Entry } from "../raft/mod.ts";

export interface ApplierPorts {
  readonly machine: Machine;
  /** Takes the results of `entry`; null where no client waits for them. Called once for each entry. */
  readonly resultsFor: (entry: Entry) => ByteWriter | null;
  /** Called once `entry` is applied as a whole. */
  readonly onApplied: (entry: Entry) => void;
}

export class Applier {
  /** The first may be applied in part. */
  private readonly queue = new RingQueue<{ readonly entry: Entry; readonly isCopy: boolean }>();
  /** For the first, once it is begun. */
  private results: ByteWriter | null = null;

  constructor(private readonly ports: ApplierPorts) {}

  /** Whether entries wait for the next turn. No others should be added meanwhile: here they would stay in memory. */
  get isBehind(): boolean {
    return this.queue.length > 0;
  }

  /** Takes in the next committed entries; payloads of copies are referenced nowhere else. {@link run} follows. */
  add(entries: readonly Entry[], { areCopies }: { readonly areCopies: boolean }): void {
    for (const entry of entries) this.queue.push({ entry, isCopy: areCopies });
  }

  /** Applies what is there, up to the end of a slice. */
  run(): void {
    const { machine, resultsFor, onApplied } = this.ports;
    for (let first = this.queue.peek(); first !== undefined; first = this.queue.peek()) {
      const { entry, isCopy } = first;
      if (!machine.isApplying) this.results = resultsFor(entry);
      if (!machine.apply(entry, this.results)) return;
      this.queue.shift();
      onApplied(entry);
      // A long log that is applied after a start would else lie in memory until the collector comes by.
      if (isCopy) release(entry.payload);
    }
  }

  /** A snapshot took the place of the state machine, and of all that waits here. */
  clear(): void {
    while (this.queue.length > 0) this.queue.shift();
  }
}
