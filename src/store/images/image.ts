/** Encodes a store image incrementally while the store keeps applying entries. See image_codec.ts for the format. */
import { assert } from "../../lib/assert.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { crc32 } from "../../lib/checksum.ts";
import type { Index } from "../../raft/mod.ts";
import { endSection, formatOf, imageHeader, imageTrailer } from "./image_codec.ts";
import { sectionsOf, type SectionWriter } from "./sections.ts";
import type { ImageSource } from "../state_machine.ts";
import type { StoreState } from "../store_state.ts";

export class StoreImage implements ImageSource {
  private readonly writer = new ByteWriter();
  /** The remaining sections, in order. {@link begun} is set once the first one's header is written. */
  private sections: readonly (SectionWriter & { readonly tag: number })[];
  private begun = false;
  private readonly stateHash: string;
  private readonly itemCount: number;
  /** How many bytes of the buffer have been returned to the caller. */
  private returnedBytes = 0;
  /** The checksum of everything encoded so far. */
  private checksum: number;
  private ended = false;
  private closed = false;

  constructor(state: StoreState, appliedIndex: Index) {
    const format = formatOf(state.level);
    this.sections = sectionsOf(format).map(({ capture }, position) => ({ ...capture(state), tag: position + 1 }));
    this.stateHash = state.hash();
    this.itemCount = this.sections.reduce((total, { count }) => total + count, 0);
    const { revision, history, leases } = state.keys;
    const { floor: sessionFloor, saved: savedCount } = state.sessions;
    const { compactedRevision } = history;
    const counts = { format, revision, compactedRevision, sessionFloor, savedCount, leaseCount: leases.count };
    imageHeader.write(this.writer, { appliedIndex, ...counts });
    this.checksum = crc32(this.writer.peek());
  }

  next(bytesMax: number): Uint8Array | null {
    assert(!this.closed, "image read after it was closed");
    assert(bytesMax > 0, "slice of an image without room");
    if (this.writer.length - this.returnedBytes < bytesMax && !this.ended) this.encode(bytesMax);
    const slice = this.writer.peek().subarray(this.returnedBytes, this.returnedBytes + bytesMax);
    this.returnedBytes += slice.length;
    return slice.length === 0 ? null : slice;
  }

  close(): void {
    for (const section of this.sections) section.close?.();
    this.sections = [];
    this.closed = true;
  }

  /** Appends whole items until `bytesMax` bytes are buffered, overshooting by less than one item. */
  private encode(bytesMax: number): void {
    const { writer } = this;
    const rest = writer.peek().subarray(this.returnedBytes);
    writer.reset();
    writer.bytes(rest); // moves the remainder to the front; overlapping copies are safe
    this.returnedBytes = 0;
    const start = writer.length;
    const isFull = (): boolean => writer.length >= bytesMax;
    while (!isFull() && !this.ended) this.encodeSection(isFull);
    this.checksum = crc32(writer.peek().subarray(start), this.checksum);
    if (this.ended) writer.u32(this.checksum);
  }

  /** Continues the first remaining section, or ends the image. */
  private encodeSection(isFull: () => boolean): void {
    const { writer } = this;
    const [section] = this.sections;
    if (section === undefined) {
      writer.u8(endSection);
      imageTrailer.write(writer, { itemCount: this.itemCount, stateHash: this.stateHash });
      this.ended = true;
      return;
    }
    if (!this.begun) {
      writer.u8(section.tag);
      writer.u53(section.count);
    }
    this.begun = !section.write(writer, isFull);
    if (this.begun) return;
    section.close?.();
    this.sections = this.sections.slice(1);
  }
}
