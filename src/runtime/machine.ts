/** What the operating system says of this process, and of the directory with its data. Reads, and holds nobody up while it does. */
import { readFileSync } from "node:fs";
import { readdir, readFile, stat, statfs } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { descriptorsMax } from "../net/http/descriptors.ts";
import { fileSystemName } from "./file_system.ts";
import type { Runtime } from "./runtime.ts";
import { syncTime } from "./sync_time.ts";

export interface ProcessFigures {
  /** The name and version of the runtime, such as `bun 1.4.5`. */
  readonly runtime: string;
  /** When the process began, in seconds since 1970. */
  readonly startedAt: number;
  /** Of all its threads, user and system together. */
  readonly cpuSeconds: number;
  readonly residentBytes: number;
  /** Null where the system does not say, as the following ones. */
  readonly virtualBytes: number | null;
  readonly openDescriptors: number | null;
  readonly descriptorsMax: number | null;
}

/** Bytes. */
export interface DataFigures {
  /** All files of the data directory but its snapshots. */
  readonly log: number;
  readonly snapshots: number;
  /** What this process may still write to the file system that holds the directory. */
  readonly available: number;
  readonly size: number;
  /** Such as `ext4` or `tmpfs`; null where that is not known. */
  readonly fileSystem: string | null;
}

export interface Machine {
  /** The same for all processes on one running kernel, containers included, and for no others; null where the system has none. */
  readonly id: string | null;
  readonly host: string;
  process(): Promise<ProcessFigures>;
  /** Takes as long as the disk does; who asks meanwhile gets the same answer. Rejects with what the system says. */
  data(): Promise<DataFigures>;
  /** How long the disk of the data takes for a small write, in milliseconds. Who asks meanwhile gets the same answer. */
  syncTime(): Promise<number>;
}

export function machineOf(
  { name, version }: Pick<Runtime, "name" | "version">,
  data: { readonly directory: string; readonly snapshots: string },
): Machine {
  let measuring: Promise<DataFigures> | null = null;
  let syncing: Promise<number> | null = null;
  const limit = process.platform === "win32" ? Infinity : descriptorsMax();
  return {
    id: machineId(),
    host: hostname(),
    async process() {
      const { user, system } = process.cpuUsage();
      return {
        runtime: `${name} ${version}`,
        startedAt: performance.timeOrigin / 1000,
        cpuSeconds: (user + system) / 1e6,
        residentBytes: process.memoryUsage.rss(),
        virtualBytes: await virtualBytes(),
        openDescriptors: await openDescriptors(),
        descriptorsMax: Number.isFinite(limit) ? limit : null,
      };
    },
    data() {
      measuring ??= figuresOf(data).finally(() => {
        measuring = null;
      });
      return measuring;
    },
    syncTime() {
      syncing ??= syncTime(data.directory).finally(() => {
        syncing = null;
      });
      return syncing;
    },
  };
}

async function figuresOf(data: { readonly directory: string; readonly snapshots: string }): Promise<DataFigures> {
  const { bavail, blocks, bsize, type } = await statfs(data.directory);
  const log = await filesIn(data.directory);
  const snapshots = await filesIn(join(data.directory, data.snapshots));
  return { log, snapshots, available: bavail * bsize, size: blocks * bsize, fileSystem: fileSystemName(type) };
}

/** Of the boot id, which is no secret, only a part: enough to compare. */
export function machineId(): string | null {
  try {
    return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").slice(0, 18); // Linux alone has it
  } catch {
    return null;
  }
}

async function virtualBytes(): Promise<number | null> {
  const text = await readFile("/proc/self/status", "utf8").catch(() => ""); // Linux alone has it
  const kibibytes = /^VmSize:\s+(\d+) kB$/m.exec(text)?.[1];
  return kibibytes === undefined ? null : Number(kibibytes) * 1024;
}

async function openDescriptors(): Promise<number | null> {
  const names = await readdir("/dev/fd").catch(() => null); // missing on Windows
  return names === null ? null : names.length - 1; // without the one that reads the list
}

/** What the files in a directory take together, without those in its folders. */
async function filesIn(directory: string): Promise<number> {
  const names = await readdir(directory);
  const sizes = names.map(async (name) => {
    const found = await stat(join(directory, name)).catch(() => null); // deleted meanwhile
    return found?.isFile() === true ? found.size : 0;
  });
  return (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0);
}
