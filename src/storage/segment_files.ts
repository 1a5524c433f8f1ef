/** Stores segments as files in one directory, with few descriptors. Reads and syncs run in the runtime's thread pool. */
import { closeSync, fdatasync, openSync, read, readSync, rmSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import { ByteWriter } from "../lib/byte_writer.ts";
import { RingQueue } from "../lib/ring_queue.ts";
import { orNull } from "../lib/system_errors.ts";
import { createDirectory, isFileError, namesIn, wrapFileErrors } from "./files.ts";
import { syncInBackground, unlinkLargeFile } from "./large_file_removal.ts";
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
  /** The operations in flight, and one more while the file is in the table of open files. */
  users: number;
}

/** A file that this process has created. */
interface WrittenFile {
  /** Whether its directory entry is durable. */
  isLinked: boolean;
  /** The callers that wait for the sync after the current one; null while no sync runs. */
  waiting: (() => void)[] | null;
}

/** Shared by the nodes of a process, like the thread pool. */
let sharedLoads: TaskQueue | undefined;

export class SegmentFiles implements SegmentDisk {
  /** By {@link keyOf}, the least recently used first. */
  private readonly files = new Map<string, OpenFile>();
  private readonly written = new Map<string, WrittenFile>();
  /** The files that wait for their removal. */
  private readonly obsolete = new Set<string>();
  private readonly buffer = new ByteWriter();
  private buffered: { readonly name: string; readonly offset: number } | null = null;
  private readonly loads: TaskQueue;
  private readonly syncs = new TaskQueue(syncsMax);
  private readonly removals = new TaskQueue(1);
  private closed = false;

  /**
   * `format` belongs to the log, where every build checks it. The directory is created with the first file. Reads take at
   * most half of the pool's `threads`, so that slow reads delay neither syncs nor password checks.
   */
  constructor(
    private readonly directory: string,
    private readonly format: { readonly hasSegments: boolean; enableSegments(): void },
    threads = 2 * loadsMax,
  ) {
    this.loads = sharedLoads ??= new TaskQueue(Math.min(loadsMax, Math.max(1, Math.floor(threads / 2))));
  }

  get isEnabled(): boolean {
    return this.format.hasSegments;
  }

  enable(): void {
    this.format.enableSegments();
  }

  list(): ReadonlyMap<string, number> {
    const names = wrapFileErrors(`read ${this.directory}`, () => namesIn(this.directory));
    const sizeOf = (name: string): number => orNull(() => statSync(join(this.directory, name)).size) ?? 0;
    return new Map(names.filter((name) => !this.obsolete.has(name)).map((name) => [name, sizeOf(name)]));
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
        this.written.set(name, { isLinked: false, waiting: null });
        // Each new file replaces an obsolete one, because a starting node does not yield to the background removals.
        const [oldest] = this.obsolete;
        for (const old of [name, oldest ?? name]) if (this.obsolete.delete(old)) this.removeNow(old);
      }
      const { descriptor } = this.open(name, offset === 0 ? "w+" : "r+");
      for (let done = 0; done < bytes.length;)
        done += writeSync(descriptor, bytes, done, bytes.length - done, offset + done);
    });
  }

  read(name: string, { offset, length }: SegmentRange): Uint8Array | null {
    if (this.buffered?.name === name) this.flush();
    const bytes = new Uint8Array(length);
    for (let filled = 0; filled < length;) {
      const readRest = (): number =>
        readSync(this.open(name).descriptor, bytes, filled, length - filled, offset + filled);
      const count = this.unlessLost(name, readRest) ?? 0;
      if (count === 0) return null;
      filled += count;
    }
    return bytes;
  }

  load(name: string, { offset, length }: SegmentRange, done: (bytes: Uint8Array | null) => void): void {
    if (this.buffered?.name === name) this.flush();
    this.loads.add((next) => {
      const bytes = new Uint8Array(length);
      const end = (result: Uint8Array | null): void => {
        next();
        if (!this.closed) done(result);
      };
      // Network file systems may return fewer bytes than the file has.
      const readFrom = (filled: number): void => {
        // A client's read must not stop a node whose file has changed its owner. The doctor names that cause.
        const file = this.closed ? null : this.unlessLost(name, () => orNull(() => this.open(name), "EACCES"));
        if (file === null) return void setImmediate(end, null);
        file.users++;
        read(file.descriptor, bytes, filled, length - filled, offset + filled, (error, count) => {
          release(file);
          if (error !== null || count === 0) end(null);
          else if (filled + count === length) end(bytes);
          else readFrom(filled + count);
        });
      };
      readFrom(0);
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

  /** The syncs of one file never overlap: the kernel reports a write error to only one of them. */
  sync(name: string, done: () => void): void {
    if (this.closed) return;
    if (this.buffered?.name === name) this.flush();
    const written = this.written.get(name);
    if (written === undefined) return done();
    if (written.waiting !== null) return void written.waiting.push(done);
    const waiting = (written.waiting = [] as (() => void)[]);
    const action = `sync ${join(this.directory, name)}`;
    this.syncs.add((next) => {
      const end = (error: Error | null): void => {
        if (this.closed) return;
        wrapFileErrors(action, () => {
          if (error !== null) throw error;
        });
        Object.assign(written, { isLinked: true, waiting: null });
        next();
        if (waiting.length > 0) this.sync(name, () => waiting.forEach((call) => call()));
        done();
      };
      if (this.written.get(name) !== written) return void setImmediate(end, null); // removed meanwhile
      const file = wrapFileErrors(action, () => this.open(name, "r+"));
      file.users++;
      fdatasync(file.descriptor, (error) => {
        release(file);
        if (error !== null || written.isLinked || this.closed) end(error);
        else syncInBackground("directory", this.directory, end);
      });
    });
  }

  /** Files are freed one after another, so that many removals take only one thread and one descriptor. */
  remove(name: string): void {
    if (this.closed) return;
    if (this.buffered?.name === name) this.flush();
    for (const flags of ["r", "r+"]) this.forget(keyOf(name, flags));
    this.written.delete(name);
    this.obsolete.add(name);
    this.removals.add((next) => {
      const path = join(this.directory, name);
      const unlink = (): ReturnType<typeof unlinkLargeFile> =>
        unlinkLargeFile(path, { inlineBytesMax: bufferBytesMax });
      const free = this.obsolete.delete(name) ? wrapFileErrors(`remove ${path}`, unlink) : null;
      (free ?? setImmediate)(next);
    });
  }

  private removeNow(name: string): void {
    rmSync(join(this.directory, name), { force: true });
  }

  /** No callback runs afterwards. */
  close(): void {
    this.closed = true;
    for (const key of [...this.files.keys()]) this.forget(key);
    for (const name of this.obsolete) orNull(() => this.removeNow(name)); // otherwise the next start removes it
    this.obsolete.clear();
  }

  private open(name: string, flags: "r" | "r+" | "w+" = "r"): OpenFile {
    const key = keyOf(name, flags);
    let file = this.files.get(key);
    if (file === undefined && this.files.size >= segmentDescriptorsMax)
      this.forget([...this.files].find(([, { users }]) => users === 1)?.[0] ?? "");
    file ??= { descriptor: openSync(join(this.directory, name), flags, 0o600), users: 1 };
    this.files.delete(key);
    this.files.set(key, file);
    return file;
  }

  private forget(key: string): void {
    const file = this.files.get(key);
    this.files.delete(key);
    if (file !== undefined) release(file);
  }
}

/** Reads have a descriptor of their own, because Deno runs the operations of one descriptor in sequence. */
function keyOf(name: string, flags: string): string {
  return flags === "r" ? name : `${name}+`;
}

function release(file: OpenFile): void {
  if (--file.users === 0) closeSync(file.descriptor);
}

/** Runs tasks in order, at most `runningMax` at once. A task calls `next` when it has ended. */
class TaskQueue {
  private readonly waiting = new RingQueue<(next: () => void) => void>();
  private running = 0;

  constructor(private readonly runningMax: number) {}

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
