/**
 * Asks Linux which entries of some directories have changed. Unlike `fs.watch`, the answer is synchronous, so it includes
 * every change that has happened before the call, and it says when changes were lost.
 */
import type * as Ffi from "bun:ffi";
import { closeSync, readFileSync, readSync, statfsSync } from "node:fs";
import process from "node:process";
import { orNull } from "../lib/system_errors.ts";
import { libraryName } from "./unix_datagram.ts";

interface Inotify {
  inotify_init1(flags: number): number;
  inotify_add_watch(descriptor: number, path: Uint8Array, mask: number): number;
  inotify_rm_watch(descriptor: number, watch: number): number;
}

/** IN_NONBLOCK and IN_CLOEXEC. */
const openFlags = 0x800 | 0x80000;
/** IN_MODIFY, IN_ATTRIB, IN_CLOSE_WRITE, IN_MOVED_FROM, IN_MOVED_TO, IN_CREATE and IN_DELETE, with IN_ONLYDIR. */
const eventMask = 0x3ce | 0x1000000;
/** IN_MODIFY, IN_ATTRIB and IN_CLOSE_WRITE, with IN_DONT_FOLLOW. */
const fileEventMask = 0xe | 0x2000000;
/** All programs of a user share one limit of watches. */
const watchesShareMax = 1 / 4;
const overflowBit = 0x4000;
/** An event has a watch, a mask, a cookie and the length of the name that follows. */
const eventHeadBytes = 16;
const readBytes = 64 * 1024;
/** ext4, XFS, Btrfs, tmpfs, OverlayFS, ZFS and F2FS. The files of others, such as NFS, can change without this kernel. */
const localFileSystems = new Set([0xef53, 0x58465342, 0x9123683e, 0x01021994, 0x794c7630, 0x2fc12fc1, 0xf2f52010]);

let library: Inotify | null | undefined;

/** Misses a write through a memory mapping until the file is closed. */
export class DirectoryChanges {
  private readonly labels = new Map<number, string>();
  private readonly watches = new Map<string, number>();
  private readonly buffer = Buffer.alloc(readBytes);
  private readonly watchesMax =
    Number(orNull(() => readFileSync("/proc/sys/fs/inotify/max_user_watches", "utf8")) ?? 8192) * watchesShareMax;

  private constructor(
    private readonly inotify: Inotify,
    private readonly descriptor: number,
  ) {}

  /** Null except on Linux with Bun, and if the user has no inotify instance left. */
  static open(): DirectoryChanges | null {
    library ??= process.platform === "linux" && "Bun" in globalThis ? openLibrary() : null;
    const descriptor = library?.inotify_init1(openFlags) ?? -1;
    return library === null || descriptor < 0 ? null : new DirectoryChanges(library, descriptor);
  }

  /** Reports the entries of the directory `path` with `label` before their names. False if that is not possible. */
  add(label: string, path: string): boolean {
    if (!localFileSystems.has(orNull(() => statfsSync(path).type >>> 0) ?? 0)) return false;
    return this.register(label, this.watchOf(path));
  }

  /**
   * Reports the file that is now at `path` as `label`. Its directory reports no write through a hard link in another
   * directory. False if that is not possible.
   */
  addFile(label: string, path: string): boolean {
    const watch = this.watchOf(path, fileEventMask);
    if (watch === this.watches.get(label)) return true;
    this.delete(label);
    return this.watches.size < this.watchesMax && this.register(label, watch);
  }

  /** Whether `path` still leads to the directory that was added as `label`. */
  isCurrent(label: string, path: string): boolean {
    return this.watches.get(label) === this.watchOf(path);
  }

  delete(label: string): void {
    const watch = this.watches.get(label);
    if (watch === undefined) return;
    this.inotify.inotify_rm_watch(this.descriptor, watch);
    this.watches.delete(label);
    this.labels.delete(watch);
  }

  /** The entries that have changed since the last call, and the labels of changed directories. Null if some were lost. */
  take(): ReadonlySet<string> | null {
    const { buffer } = this;
    const names = new Set<string>();
    let isComplete = true;
    for (;;) {
      const length = orNull(() => readSync(this.descriptor, buffer), "EAGAIN");
      if (length === null) return isComplete ? names : null;
      for (let at = 0; at < length;) {
        const label = this.labels.get(buffer.readInt32LE(at));
        if ((buffer.readUInt32LE(at + 4) & overflowBit) !== 0) isComplete = false;
        const start = at + eventHeadBytes;
        at = start + buffer.readUInt32LE(at + 12);
        if (label !== undefined) names.add(label + buffer.toString("utf8", start, at).replace(/\0+$/, ""));
      }
    }
  }

  close(): void {
    closeSync(this.descriptor);
  }

  private register(label: string, watch: number): boolean {
    if (watch < 0 || this.labels.has(watch)) return false;
    this.labels.set(watch, label);
    this.watches.set(label, watch);
    return true;
  }

  /** Linux returns the same number for the same directory or file. */
  private watchOf(path: string, mask = eventMask): number {
    return this.inotify.inotify_add_watch(this.descriptor, Buffer.from(`${path}\0`), mask);
  }
}

function openLibrary(): Inotify | null {
  try {
    const { dlopen } = process.getBuiltinModule("bun:ffi") as typeof Ffi; // bundlers for Node.js cannot resolve an import
    return dlopen(libraryName, {
      inotify_init1: { args: ["i32"], returns: "i32" },
      inotify_add_watch: { args: ["i32", "ptr", "u32"], returns: "i32" },
      inotify_rm_watch: { args: ["i32", "i32"], returns: "i32" },
    }).symbols;
  } catch {
    return null; // a memory limit leaves no room for compiled code
  }
}
