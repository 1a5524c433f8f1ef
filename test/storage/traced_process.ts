/** Watches and disturbs the system calls of a running node with strace. */
import { once } from "node:events";
import { closeSync, fstatSync, mkdirSync, openSync, readdirSync, readSync, statSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { spawn } from "../helpers/child_process.ts";
import { firstOutput } from "../helpers/first_output.ts";

/** Resolves when `options` are in force for all threads. Disposal detaches. */
export async function attach(pid: number, options: readonly string[], onLine = (_line: string): void => undefined) {
  const strace = spawn("strace", ["-f", "-y", "-s0", "-p", `${pid}`, ...options], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  const closed = once(strace, "close");
  let head = "";
  // strace announces a new thread in the middle of the line of a running call.
  const rejoin = (part: string): void => {
    const line = head + part;
    head = /^(.*)strace: Process \d+ attached$/.exec(line)?.[1] ?? "";
    if (head === "") onLine(line);
  };
  createInterface({ input: strace.stderr }).on("line", rejoin);
  await firstOutput(strace.stderr); // "Process … attached"
  return {
    async [Symbol.asyncDispose](): Promise<void> {
      strace.kill("SIGKILL"); // also ends the delays that are in progress
      await closed;
    },
  };
}

/** The files of a data directory, by relative path. */
export type Image = ReadonlyMap<string, Buffer>;

export function writeImage(image: Image, directory: string): void {
  mkdirSync(directory, { recursive: true });
  for (const [path, bytes] of image) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), bytes);
  }
}

const folders = [".", "snapshots", "segments"] as const;
type Folder = (typeof folders)[number];

/** For each kind of crash, the folders that keep their unsynced names, and those that keep their unsynced bytes. */
const crashes: Readonly<Record<string, { readonly names: readonly Folder[]; readonly bytes: readonly Folder[] }>> = {
  kill: { names: folders, bytes: folders },
  "power cut": { names: [], bytes: [] },
  "power cut that keeps names": { names: folders, bytes: [] },
  "power cut that keeps the log": { names: ["."], bytes: ["."] },
  "power cut that keeps snapshots": { names: ["snapshots"], bytes: ["snapshots"] },
  "power cut that keeps segments": { names: ["segments"], bytes: ["segments"] },
};

interface TrackedFile {
  /** Stays open, so that the inode is not reused, and a truncation after an unlink is seen. */
  readonly descriptor: number;
  bytes: Buffer;
  synced: Buffer;
}

/** A data directory as the page cache holds it, and as the disk must hold it. What exists at first counts as synced. */
class TrackedDirectory {
  private readonly files = new Map<number, TrackedFile>();
  private names = new Map<string, Map<string, TrackedFile | null>>();
  private readonly syncedNames: TrackedDirectory["names"];

  constructor(private readonly directory: string) {
    this.read();
    this.syncedNames = new Map(this.names);
    for (const file of this.files.values()) file.synced = file.bytes;
  }

  /** The process must not be running. */
  read(): void {
    this.names = new Map();
    for (const folder of folders) {
      if (folder !== "." && !this.names.get(".")?.has(folder)) continue;
      const entries = readdirSync(join(this.directory, folder), { withFileTypes: true });
      const kept = entries.filter(({ name }) => !/-reserve$|^node\.json/.test(name));
      const track = (name: string): TrackedFile => this.track(join(this.directory, folder, name));
      this.names.set(folder, new Map(kept.map((each) => [each.name, each.isFile() ? track(each.name) : null])));
    }
    for (const file of this.files.values()) {
      const bytes = Buffer.alloc(fstatSync(file.descriptor).size);
      readSync(file.descriptor, bytes, 0, bytes.length, 0);
      if (!bytes.equals(file.bytes)) file.bytes = bytes;
    }
    // A state file is written and synced under another name, without a call that stops the process.
    for (const [name, file] of this.names.get(".")) if (name.endsWith(".json")) file.synced = file.bytes;
  }

  private track(path: string): TrackedFile {
    const { ino } = statSync(path);
    const empty = Buffer.alloc(0);
    if (!this.files.has(ino)) this.files.set(ino, { descriptor: openSync(path, "r"), bytes: empty, synced: empty });
    return this.files.get(ino);
  }

  /** A sync covers only what was there when it began. The result marks that as durable. */
  beginSync(path: string): () => void {
    const names = this.names.get(path);
    if (names !== undefined) return () => this.syncedNames.set(path, names);
    const file = this.names.get(dirname(path))?.get(path.split("/").at(-1));
    const bytes = file?.bytes;
    return () => void (file && (file.synced = bytes));
  }

  imageAfter(crash: (typeof crashes)[string]): Image {
    const namesIn = (folder: Folder) =>
      (crash.names.includes(folder) ? this.names : this.syncedNames).get(folder) ?? [];
    const image = new Map<string, Buffer>();
    for (const folder of folders.filter((name) => name === "." || new Map(namesIn(".")).has(name)))
      for (const [name, file] of namesIn(folder))
        if (file !== null) image.set(join(folder, name), crash.bytes.includes(folder) ? file.bytes : file.synced);
    return image;
  }

  close(): void {
    for (const { descriptor } of this.files.values()) closeSync(descriptor);
  }
}

export interface CrashState {
  readonly title: string;
  readonly image: Image;
  /** The newest result of `progress` at which a crash leaves this image. */
  readonly progress: number;
}

/** At most `statesMax` of `states`, evenly spread, with the last. */
export function spreadStates(states: readonly CrashState[], statesMax: number): readonly CrashState[] {
  if (statesMax === Infinity) console.log(`${states.length} states`);
  return states.filter((_, at) => (states.length - 1 - at) % Math.max(1, Math.ceil(states.length / statesMax)) === 0);
}

/** Only the main thread makes these calls on small files. Stops that several threads trigger would cancel each other. */
const changes = "/^(mkdir|rename|unlink|ftruncate|pwrite)";

/**
 * Stops the process after each system call that changes a file, while `work` runs. Returns the distinct directories that
 * a kill or a power cut leaves after each of those calls and after each sync, and all of these calls as "name path".
 */
export async function crashStatesDuring(
  { pid, data, progress }: { readonly pid: number; readonly data: string; readonly progress: () => number },
  work: () => Promise<void>,
): Promise<{ readonly states: readonly CrashState[]; readonly calls: readonly string[] }> {
  const directory = new TrackedDirectory(data);
  const [states, ids, seen] = [new Map<string, CrashState>(), new Map<Buffer, number>(), [] as string[]];
  const idOf = (bytes: Buffer) => (bytes.length === 0 ? 0 : (ids.get(bytes) ?? ids.set(bytes, ids.size + 1).size));
  let acknowledged = progress();
  const record = (): void => {
    for (const [name, crash] of Object.entries(crashes)) {
      const image = directory.imageAfter(crash);
      const key = [...image].map(([path, bytes]) => `${path}:${idOf(bytes)}`).join();
      const title = states.get(key)?.title ?? `${name} after call ${seen.length}, ${seen.at(-1)}`;
      states.set(key, { title, image, progress: acknowledged });
    }
  };
  /** By thread. */
  const syncs = new Map<string, () => void>();
  let isInjected = false;
  const onLine = (line: string): void => {
    // strace names no thread while the process has only one.
    const [, thread = `${pid}`, text = ""] = /^(?:\[pid +(\d+)\] )?(.*)/.exec(line);
    const [, call, target] = /^(\w+)\((?:AT_FDCWD<[^>]*>, )?(?:\d+<|")([^>"]*)/.exec(text) ?? [];
    if (target?.startsWith(data)) {
      const path = relative(data, target) || ".";
      seen.push(`${call} ${path}`);
      if (call.endsWith("sync")) syncs.set(thread, directory.beginSync(path));
    }
    if (/sync.*\) += 0/.test(text)) {
      syncs.get(thread)?.();
      syncs.delete(thread);
      record();
    }
    isInjected ||= text.startsWith("--- SIGSTOP");
    if (!isInjected || thread !== `${pid}` || !text.includes("stopped by SIGSTOP")) return;
    isInjected = false;
    directory.read();
    acknowledged = progress(); // only now have the syncs that preceded it been seen
    record();
    process.kill(pid, "SIGCONT");
  };
  try {
    const options = ["-e", `trace=${changes},fsync,fdatasync`, "-e", `inject=${changes}:signal=SIGSTOP`];
    await using _strace = await attach(pid, options, onLine);
    await work();
  } finally {
    process.kill(pid, "SIGCONT");
    directory.close();
  }
  return { states: [...states.values()], calls: seen };
}
