/** Records with `perf` when the main thread of each node runs, waits for a core, syncs, collects or takes a snapshot. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";

/** Microseconds of `CLOCK_MONOTONIC`. */
export type Interval = readonly [from: number, to: number];

export type Timeline = Record<"collection" | "runnable" | "running" | "sync" | "snapshot", Interval[]>;

export interface Trace {
  /** In the order of the nodes. */
  readonly nodes: readonly Timeline[];
  /** When a compiler thread of any node had a core. */
  readonly compiling: readonly Interval[];
}

export interface TracedNode {
  readonly pid: number;
  /** All that the node has written, with `BUN_JSC_logGC=1`. The lines get their times from the traced writes. */
  readonly output: Buffer;
}

const syncCalls = ["fsync", "fdatasync"].flatMap((call) => [`sys_enter_${call}`, `sys_exit_${call}`]);
const events = [
  "--event=sched:sched_switch,sched:sched_waking",
  ...syncCalls.map((call) => `--event=syscalls:${call}`),
  "--event=syscalls:sys_enter_write",
  "--filter=fd == 1 || fd == 2",
];

/** Call it before the nodes start. The returned function ends the recording. */
export async function startTrace(): Promise<(nodes: () => readonly TracedNode[]) => Promise<Trace>> {
  // On the disk of the nodes, the writes of the recording would delay their syncs.
  const directory = mkdtempSync("/dev/shm/proa-tail-");
  const file = join(directory, "perf.data");
  // The recording runs while `cat` does, so it also ends when this process is killed.
  const args = ["record", "--quiet", "--all-cpus", "--clockid=monotonic", "--mmap-pages=64M", `--output=${file}`];
  const perf = spawn("perf", [...args, ...events, "cat"], { stdio: ["pipe", "pipe", "inherit"] });
  perf.stdin.write("started");
  const closed = once(perf, "close");
  await Promise.race([once(perf.stdout, "data"), closed]);
  if (perf.exitCode !== null) throw new Error("Cannot record: perf has ended");
  return async (nodes) => {
    perf.stdin.end();
    await closed;
    const script = spawn("perf", ["script", `--input=${file}`, "--fields=pid,tid,time,event,trace"]);
    const reader = new TraceReader(nodes());
    for await (const line of createInterface(script.stdout)) reader.read(line);
    rmSync(directory, { recursive: true });
    return reader.finish();
  };
}

class TraceReader {
  private readonly compiling: Interval[] = [];
  private readonly nodes;
  /** When each state began that has not ended, by state and thread. */
  private readonly begun = new Map<string, number>();

  constructor(nodes: readonly TracedNode[]) {
    this.nodes = new Map(
      nodes.map(({ pid, output }) => {
        const timeline: Timeline = { collection: [], runnable: [], running: [], sync: [], snapshot: [] };
        return [`${pid}`, { output, timeline, writes: [] as { end: number; time: number }[] }];
      }),
    );
  }

  read(line: string): void {
    const [, pid = "", thread = "", seconds, event = "", fields = ""] =
      /^ *(\d+)\/(\d+) +([\d.]+): +\w+:(\w+): (.*)/.exec(line) ?? [];
    const time = Number(seconds) * 1e6;
    const node = this.nodes.get(pid);
    if (event === "sched_switch") this.onSwitch(fields, time);
    else if (event === "sched_waking") this.onWaking(/ pid=(\d+)/.exec(fields)?.[1] ?? "", time);
    else if (event === "sys_enter_write")
      node?.writes.push({ end: (node.writes.at(-1)?.end ?? 0) + Number(/count(?:: |=)(\w+)/.exec(fields)?.[1]), time });
    else if (event.startsWith("sys_enter")) this.begun.set(`sync ${thread}`, time);
    else this.end(`sync ${thread}`, time, node?.timeline.sync);
  }

  finish(): Trace {
    for (const { output, timeline, writes } of this.nodes.values()) {
      let next = 0;
      for (const match of output.toString("latin1").matchAll(/ p=([\d.]+)ms|snapshot (begins|taken)/g)) {
        while ((writes[next]?.end ?? Infinity) <= match.index) next++;
        const time = writes[next]?.time ?? Infinity;
        if (match[1] !== undefined) timeline.collection.push([time - Number(match[1]) * 1000, time]);
        else if (match[2] === "begins") this.begun.set("snapshot", time);
        else this.end("snapshot", time, timeline.snapshot);
      }
    }
    return { nodes: [...this.nodes.values()].map(({ timeline }) => timeline), compiling: this.compiling };
  }

  private onSwitch(fields: string, time: number): void {
    const [, previous = "", state = "", nextName = "", next = ""] =
      /prev_pid=(\d+) .* prev_state=(\S+) ==> next_comm=(.*) next_pid=(\d+)/.exec(fields) ?? [];
    this.end(`compiling ${previous}`, time, this.compiling);
    this.end(`running ${previous}`, time, this.nodes.get(previous)?.timeline.running);
    if (state.startsWith("R")) this.begun.set(`runnable ${previous}`, time);
    this.end(`runnable ${next}`, time, this.nodes.get(next)?.timeline.runnable);
    this.begun.set(`${nextName === "JITWorker" ? "compiling" : "running"} ${next}`, time);
  }

  /** A thread can be woken before it has left its core. */
  private onWaking(thread: string, time: number): void {
    if (!this.begun.has(`running ${thread}`)) this.begun.set(`runnable ${thread}`, time);
  }

  private end(state: string, time: number, intervals: Interval[] | undefined): void {
    const from = this.begun.get(state);
    if (from !== undefined) intervals?.push([from, time]);
    this.begun.delete(state);
  }
}
