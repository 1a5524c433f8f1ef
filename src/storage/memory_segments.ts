/** In-memory segments for the simulator and for tests. Simulates delays, power failures and corruption. */
import { assert } from "../lib/assert.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import type { SegmentDisk, SegmentRange } from "./segments.ts";

interface MemoryFile {
  readonly content: ByteWriter;
  /** -1 until the first sync, which also makes the file's name durable. */
  syncedBytes: number;
  isTruncated?: boolean;
}

export class MemorySegments implements SegmentDisk {
  /** Decides when a load or a sync completes. By default, at once. */
  schedule: (operation: "load" | "sync", complete: () => void) => void = (_, complete) => complete();
  /** Called before each change. It may throw to simulate a full disk or a crash at that point. */
  onStep: () => void = () => undefined;
  /** Called after each removal. It may throw too. */
  onRemoved: () => void = () => undefined;
  private readonly files = new Map<string, MemoryFile>();
  /** Removals are never synced. */
  private readonly removed = new Map<string, MemoryFile>();

  constructor(public isEnabled = false) {}

  enable(): void {
    this.onStep();
    this.isEnabled = true;
  }

  list(): ReadonlyMap<string, number> {
    return new Map([...this.files].map(([name, { content }]) => [name, content.length]));
  }

  append(name: string, offset: number, bytes: Uint8Array): void {
    assert(this.isEnabled, "a segment was written to a directory that older builds must be able to open");
    this.onStep();
    if (offset === 0) this.files.set(name, { content: new ByteWriter(), syncedBytes: -1 });
    const { content, isTruncated } = this.files.get(name) ?? {};
    if (isTruncated === true) content?.bytes(new Uint8Array(offset - content.length));
    assert(content === undefined || content.length === offset, "a segment was not written at its end");
    content?.bytes(bytes);
  }

  read(name: string, { offset, length }: SegmentRange): Uint8Array | null {
    const content = this.files.get(name)?.content.peek();
    return content === undefined || offset + length > content.length ? null : content.slice(offset, offset + length);
  }

  load(name: string, range: SegmentRange, done: (bytes: Uint8Array | null) => void): void {
    this.schedule("load", () => done(this.read(name, range)));
  }

  sync(name: string, done: () => void): void {
    const file = this.files.get(name);
    const bytes = file?.content.length ?? 0;
    this.schedule("sync", () => {
      this.onStep();
      if (file !== undefined) file.syncedBytes = Math.max(file.syncedBytes, bytes);
      done();
    });
  }

  isDurable(name: string, { offset, length }: SegmentRange): boolean {
    return offset + length <= (this.files.get(name)?.syncedBytes ?? 0);
  }

  remove(name: string): void {
    this.onStep();
    const file = this.files.get(name);
    if (file !== undefined) this.removed.set(name, file);
    this.files.delete(name);
    this.onRemoved();
  }

  /**
   * Simulates a power failure, and returns the disk that the next start finds. `draw` returns an integer from 0 to its
   * argument. Each removed file may reappear, and each unsynced tail is lost or has any length and wrong contents.
   */
  crash(draw: (max: number) => number = () => 0): MemorySegments {
    const restarted = new MemorySegments(this.isEnabled);
    const reappeared = [...this.removed].filter(() => draw(3) === 3);
    for (const [name, file] of [...reappeared, ...this.files]) {
      if (file.syncedBytes < 0 && draw(1) === 0) continue;
      const content = new ByteWriter();
      content.bytes(file.content.peek().subarray(0, Math.max(0, file.syncedBytes)));
      content.bytes(new Uint8Array(draw(file.content.length - content.length)));
      restarted.files.set(name, { content, syncedBytes: content.length });
    }
    return restarted;
  }

  /** Flips the lowest bit at `offset` of the file. */
  corrupt(name: string, offset: number): void {
    const bytes = this.files.get(name)?.content.peek();
    assert(bytes !== undefined && offset < bytes.length, "the offset is outside the file");
    bytes[offset] = (bytes[offset] ?? 0) ^ 1;
  }

  /** Loses the end of the file, or with null the whole file. A later append leaves a gap of zeros. */
  truncate(name: string, bytes: number | null): void {
    const file = this.files.get(name);
    assert(file !== undefined, "the file does not exist");
    if (bytes === null) return void this.files.delete(name);
    file.content.truncate(bytes);
    file.isTruncated = true;
  }
}
