/**
 * Where the time goes. For one request: each hop of a median put or get between its client, the leader and the follower that answers first.
 * For a start: what the three nodes of a cluster with many keys do until they take a put. For many requests at a time: what takes the processors.
 * For memory: what a node holds after many puts. For features: how long a put takes without each of them.
 *
 *     bun bench/timeline.ts [put|get] [requests] [puts or gets in each]
 *     bun bench/timeline.ts features
 *     bun bench/timeline.ts start [keys]
 *     bun bench/timeline.ts load|memory [options of proa bench]
 *
 * The nodes run from the sources, with `bench/timeline/stamps.ts`, `without.ts` or `memory_note.ts` loaded before them; for `load` it is the executable.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import { timeFeatures } from "./timeline/features.ts";
import type { Hop } from "./timeline/hops.ts";
import { type Part, partMemory } from "./timeline/memory.ts";
import { timeRequests } from "./timeline/requests.ts";
import { stampsVariable } from "./timeline/stamp.ts";
import { timeStart } from "./timeline/start.ts";
import { timeThreads } from "./timeline/threads.ts";

const [what = "put", ...more] = process.argv.slice(2);
const [countText, sizeText] = more;
const stamps = mkdtempSync(join(tmpdir(), "proa-timeline-"));
process.env[stampsVariable] = stamps;
const programWith = (preload: string): readonly string[] => [process.execPath, "--preload", preload, "cli/bun.ts"];
const program = programWith("./bench/timeline/stamps.ts");
try {
  if (what === "put" || what === "get") {
    const count = Number(countText ?? 8000);
    const size = Number(sizeText ?? 1);
    const title = size === 1 ? `a median ${what}, µs` : `a median request of ${size} ${what}s, µs`;
    print(title, await timeRequests(program, stamps, { op: what, count, size }), 1);
  } else if (what === "features") {
    console.log("a median put, µs\n");
    for (const [title, micros] of await timeFeatures(programWith("./bench/timeline/without.ts")))
      console.log(`${micros.toFixed(0).padStart(6)}  ${title}`);
  } else if (what === "start") {
    const keys = Number(countText ?? 1_000_000);
    print(`a start of three nodes with ${keys} keys, ms`, await timeStart(program, stamps, keys), 1000);
  } else if (what === "load" || what === "memory") {
    const options = more.length > 0 ? more : ["--in-flight", "2000"];
    if (what === "load") printShares(options, await timeThreads(options));
    else printParts(await partMemory(programWith("./bench/timeline/memory_note.ts"), stamps, options));
  } else throw new Error(`the first argument is put, get, features, start, load or memory, not ${what}`);
} finally {
  rmSync(stamps, { recursive: true });
}

/** `unit` is how many microseconds one of the numbers stands for. */
function print(title: string, hops: readonly Hop[], unit: number): void {
  let at = 0;
  const shown = (micros: number): string => (micros / unit).toFixed(0).padStart(6);
  console.log(`${title} (load ${loadavg()[0]?.toFixed(1)})\n\n    at  takes`);
  for (const hop of hops) {
    console.log(`${shown(at)} ${shown(hop.micros)}  ${hop.what}`);
    at += hop.micros;
  }
  console.log(`${shown(at)}         the client has its answer`);
}

function printParts(parts: readonly Part[]): void {
  const shown = (bytes: number): string => (bytes / 1e6).toFixed(0).padStart(6);
  console.log(`memory of the largest of three nodes after many puts, MB\n`);
  for (const { what, bytes } of parts) console.log(`${shown(bytes)}  ${what}`);
  console.log(`${shown(parts.reduce((sum, { bytes }) => sum + bytes, 0))}  all`);
}

function printShares(options: readonly string[], { perSecond, shares }: Awaited<ReturnType<typeof timeThreads>>): void {
  const shown = (micros: number): string => micros.toFixed(2).padStart(8);
  console.log(
    `${options.join(" ")}: processor time of each of ${perSecond}/s, µs (load ${loadavg()[0]?.toFixed(1)})\n\n program  system`,
  );
  const all = { who: "all", program: 0, system: 0 };
  for (const { who, program, system } of shares) {
    all.program += program;
    all.system += system;
    if (program + system >= 0.05) console.log(`${shown(program)}${shown(system)}  ${who}`);
  }
  console.log(`${shown(all.program)}${shown(all.system)}  ${all.who}`);
}
