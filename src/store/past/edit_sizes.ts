/** The size of the edits of all journals, so that their sum is bounded however many prefixes are deployed. */
import { compareBytes } from "../../lib/bytes/key_order.ts";
import { noBytes } from "../../wire/mod.ts";
import { newOrderedKeys } from "../memory/mod.ts";
import { editLimits, type Journal } from "./journal.ts";

interface EditSize {
  /** Null only in a search. */
  readonly journal: Journal | null;
  readonly prefix: Uint8Array;
  readonly bytes: number;
}

export class EditSizes {
  private totalBytes = 0;
  private readonly sizes = new Map<Journal, EditSize>();
  /** The order is the same on every node. */
  private readonly largestFirst = newOrderedKeys<EditSize>(
    (a, b) => b.bytes - a.bytes || compareBytes(a.prefix, b.prefix),
  );

  /** The journal that must merge an edit; null within the limit. It is the largest, so busy prefixes spare the quiet ones. */
  get excessive(): Journal | null {
    if (this.totalBytes <= editLimits.totalBytesMax) return null;
    const [largest] = this.largestFirst.from({ journal: null, prefix: noBytes, bytes: Infinity });
    return largest?.journal ?? null;
  }

  /** Call it after the edits of a journal have changed. */
  update(journal: Journal): void {
    const bytes = journal.editBytes;
    if (this.sizes.get(journal)?.bytes === bytes) return;
    this.remove(journal);
    const size = { journal, prefix: journal.prefix, bytes };
    this.sizes.set(journal, size);
    this.largestFirst.add(size);
    this.totalBytes += bytes;
  }

  remove(journal: Journal): void {
    const size = this.sizes.get(journal);
    if (size === undefined) return;
    this.sizes.delete(journal);
    this.largestFirst.delete(size);
    this.totalBytes -= size.bytes;
  }
}
