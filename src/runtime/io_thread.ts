/**
 * A thread that makes the blocking reads or writes of one file, so that the main thread can stop waiting for them. It
 * works for any kind of file on any system, and never changes the mode of a descriptor that other processes share.
 */
import process from "node:process";
import { serveIo, type ThreadData, threadEntry, threadStates as states } from "./io_worker.ts";

/** The most that one read or write transfers. Bytes. */
const transferBytesMax = 64 * 1024;
/** A thread that has not started by then has failed, as under a limit on processes. Milliseconds. */
const startMsMax = 10_000;

export class IoThread {
  private readonly words = new Int32Array(new SharedArrayBuffer(12));
  private readonly bytes = new Uint8Array(new SharedArrayBuffer(transferBytesMax));

  private constructor() {}

  /** `file` is a descriptor, or a path that the first read opens. Null if no thread can serve it. */
  static start(file: number | string): IoThread | null {
    if ("Deno" in globalThis && typeof file === "number" && file > 2) return null; // each thread has its own descriptors
    const thread = new IoThread();
    const { words, bytes } = thread;
    const workerData: ThreadData = { states, file, words, bytes };
    try {
      const { Worker } = process.getBuiltinModule("node:worker_threads");
      // Node.js would otherwise create `process.stdout` and `process.stderr`, which makes their pipes non-blocking.
      const options = { eval: threadEntry.path === null, execArgv: [], stdout: true, stderr: true };
      // bun-ignore TS100082 in the executable, the thread starts from the entry point
      new Worker(threadEntry.path ?? `(${String(serveIo)})()`, { ...options, workerData })
        .on("error", () => undefined)
        .unref();
    } catch {
      return null;
    }
    return Atomics.wait(words, 0, states.starting, startMsMax) === "timed-out" ? null : thread;
  }

  /** Begins a read of at most `count` bytes. The thread must be idle. */
  beginRead(count: number): void {
    this.request(states.read, Math.min(count, transferBytesMax));
  }

  /** Begins to write the first part of `bytes`, and returns the length of that part. The thread must be idle. */
  beginWrite(bytes: Uint8Array): number {
    const part = bytes.subarray(0, transferBytesMax);
    this.bytes.set(part);
    this.request(states.write, part.length);
    return part.length;
  }

  /** Whether the thread is idle, after a wait of at most `ms`. */
  wait(ms: number): boolean {
    const state = Atomics.load(this.words, 0);
    if (state > states.failed) Atomics.wait(this.words, 0, state, ms);
    return Atomics.load(this.words, 0) <= states.failed;
  }

  /** The bytes of the call that has ended, which the next call overwrites. Throws the system error of that call. */
  result(): Uint8Array {
    const bytes = this.bytes.subarray(0, Atomics.load(this.words, 1));
    if (Atomics.load(this.words, 0) !== states.failed) return bytes;
    throw Object.assign(new Error(), JSON.parse(new TextDecoder().decode(bytes.slice())) as object);
  }

  /** Ends the thread unless it is blocked, and closes the file if the thread has opened it. */
  close(): void {
    if (this.wait(0)) this.request(states.close, 0);
  }

  private request(state: number, count: number): void {
    Atomics.store(this.words, 1, count);
    Atomics.store(this.words, 0, state);
    Atomics.notify(this.words, 0);
  }
}
