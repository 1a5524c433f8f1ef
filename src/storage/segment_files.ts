/** Stores segments as files in one directory, with few descriptors. Reads and syncs run in the runtime's thread pool. */
import { closeSync, fdatasync, fsync, openSync, read, readSync, statSync, writeSync } from "node:fs";
import { join, sep } from "node:path";
import { ByteWriter } from "../lib/byte_writer.ts";
import { RingQueue } from "../lib/ring_queue.ts";
import { createDirectory, isFileError, namesIn, wrapFileErrors } from "./files.ts";
import { unlinkLargeFile } from "./large_file_removal.ts";
import type { SegmentDisk, SegmentRange } from "./segments.ts";

/** The subdirectory of a data directory that holds the segments. */
export const segmentsDirectory = "segments";

/** How many reads, and how many syncs, run at once. */
const loadsMax = 8;
const syncsMax = 4;
/** The least recently used file is closed beyond this number. */
export const segmentDescriptorsMax = loadsMax + syncsMax + 4;
/** Small appends to one file are combined up to this size. Bytes. */
const bufferBytesMax = 256 * 1024;
const bufferedAppendBytesMax = 16 * 1024;

interface OpenFile {
  readonly descriptor: number;
  readonly isWritable?: boolean;
  /** The operations in flight, and one more while the file is in the table of open files. */
  users: number;
}

export class SegmentFiles implements SegmentDisk {
  /** The least recently used first. */
  private readonly files = new Map<string, OpenFile>();
  /** The files whose directory entry is not yet durable. */
  private readonly created = new Set<string>();
  /** The files that were removed while syncs were waiting. */
  private readonly removed = new Set<string>();
  private readonly buffer = new ByteWriter();
  private buffered: { readonly name: string; readonly offset: number } | null = null;
  private readonly loads = new TaskQueue(loadsMax);
  private readonly syncs = new TaskQueue(syncsMax);
  private closed = false;

  /** `format` belongs to the log, where every build checks it. The directory is created with the first file. */
  constructor(
    private readonly directory: string,
    private readonly format: { readonly hasSegments: boolean; enableSegments(): void },
  ) {}

  get isEnabled(): boolean {
    return this.format.hasSegments;
  }

  enable(): void {
    this.format.enableSegments();
  }

  list(): ReadonlyMap<string, number> {
    const sized = (name: string): [string, number] => [name, statSync(join(this.directory, name)).size];
    return wrapFileErrors(`read ${this.directory}`, () => new Map(namesIn(this.directory).map(sized)));
  }

  append(name: string, offset: number, bytes: Uint8Array): void {
    const isSmall = bytes.length <= bufferedAppendBytesMax;
    if (!isSmall || this.buffered?.name !== name || this.buffer.length >= bufferBytesMax) this.flush();
    if (!isSmall) return this.write(name, offset, bytes);
    this.buffered ??= { name, offset };
    this.buffer.bytes(bytes);
  }

  private flush(): void {
    const { buffered, buffer } = this;
    if (buffered === null) return;
    this.buffered = null;
    this.write(buffered.name, buffered.offset, buffer.peek());
    buffer.reset();
  }

  private write(name: string, offset: number, bytes: Uint8Array): void {
    wrapFileErrors(`write ${join(this.directory, name)}`, () => {
      if (offset === 0) {
        createDirectory(this.directory);
        this.created.add(name);
      }
      const { descriptor } = this.open(name, offset === 0 ? "w+" : "r+");
      for (let done = 0; done < bytes.length;)
        done += writeSync(descriptor, bytes, done, bytes.length - done, offset + done);
    });
  }

  read(name: string, { offset, length }: SegmentRange): Uint8Array | null {
    if (this.buffered?.name === name) this.flush();
    const bytes = new Uint8Array(length);
    const count = this.unlessLost(name, () => readSync(this.open(name).descriptor, bytes, 0, length, offset));
    return count === length ? bytes : null;
  }

  load(name: string, { offset, length }: SegmentRange, done: (bytes: Uint8Array | null) => void): void {
    if (this.buffered?.name === name) this.flush();
    this.loads.add((next) => {
      const file = this.closed ? null : this.unlessLost(name, () => this.open(name));
      const end = (bytes: Uint8Array | null): void => {
        next();
        if (!this.closed) done(bytes);
      };
      if (file === null) return void setImmediate(end, null);
      const bytes = new Uint8Array(length);
      file.users++;
      read(file.descriptor, bytes, 0, length, offset, (error, count) => {
        release(file);
        end(error === null && count === length ? bytes : null);
      });
    });
  }

  /** Null if the file is missing or the disk cannot read it. Other errors are no sign of corruption. */
  private unlessLost<T>(name: string, work: () => T): T | null {
    return wrapFileErrors(`read ${join(this.directory, name)}`, () => {
      try {
        return work();
      } catch (error) {
        if (isFileError(error) && (error.code === "ENOENT" || error.code === "EIO")) return null;
        throw error;
      }
    });
  }

  sync(name: string, done: () => void): void {
    if (this.buffered?.name === name) this.flush();
    const action = `sync ${join(this.directory, name)}`;
    this.syncs.add((next) => {
      const end = (): void => {
        next();
        if (!this.closed) done();
      };
      const syncThen = (sync: typeof fdatasync, file: OpenFile, then: () => void): void => {
        file.users++;
        sync(file.descriptor, (error) => {
          release(file);
          wrapFileErrors(action, () => {
            if (error !== null && !this.closed) throw error;
          });
          then();
        });
      };
      if (this.closed || this.removed.has(name)) return void setImmediate(end);
      const file = wrapFileErrors(action, () => this.open(name, "r+"));
      syncThen(fdatasync, file, () => {
        if (this.closed || !this.created.has(name) || sep === "\\") return end(); // Windows cannot sync a directory
        const directory = { descriptor: wrapFileErrors(action, () => openSync(this.directory, "r")), users: 0 };
        syncThen(fsync, directory, () => {
          this.created.delete(name);
          end();
        });
      });
    });
  }

  remove(name: string): void {
    if (this.closed) return;
    if (this.buffered?.name === name) this.flush();
    this.forget(name);
    this.created.delete(name);
    if (this.syncs.isIdle) this.removed.clear();
    else this.removed.add(name);
    const path = join(this.directory, name);
    wrapFileErrors(`remove ${path}`, () => unlinkLargeFile(path, { inlineBytesMax: bufferBytesMax }))?.();
  }

  /** No callback runs afterwards. */
  close(): void {
    this.closed = true;
    for (const name of [...this.files.keys()]) this.forget(name);
  }

  /** A file of an earlier run is opened read-only, so that a directory without write permission can be read. */
  private open(name: string, flags: "r" | "r+" | "w+" = "r"): OpenFile {
    if (flags !== "r" && this.files.get(name)?.isWritable === false) this.forget(name);
    let file = this.files.get(name);
    if (file === undefined && this.files.size >= segmentDescriptorsMax)
      this.forget(this.files.entries().find(([, { users }]) => users === 1)?.[0] ?? "");
    file ??= { descriptor: openSync(join(this.directory, name), flags, 0o600), isWritable: flags !== "r", users: 1 };
    this.files.delete(name);
    this.files.set(name, file);
    return file;
  }

  private forget(name: string): void {
    const file = this.files.get(name);
    this.files.delete(name);
    if (file !== undefined) release(file);
  }
}

function release(file: OpenFile): void {
  if (--file.users === 0) closeSync(file.descriptor);
}

/** Runs tasks in order, at most `runningMax` at once. A task calls `next` when it has ended. */
class TaskQueue {
  private readonly waiting = new RingQueue<(next: () => void) => void>();
  private running = 0;

  constructor(private readonly runningMax: number) {}

  get isIdle(): boolean {
    return this.running === 0;
  }

  add(task: (next: () => void) => void): void {
    if (this.running === this.runningMax) return this.waiting.push(task);
    this.running++;
    task(this.next);
  }

  private readonly next = (): void => {
    this.running--;
    const task = this.waiting.shift();
    if (task !== undefined) this.add(task);
  };
}
