/** What the memory of a node is taken by after many puts. */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { RealCluster } from "../../test/e2e/cluster.ts";
import { residentBytes } from "../../test/helpers/resident_memory.ts";
import { until } from "../../test/helpers/until.ts";
import type { MemoryNote } from "./memory_note.ts";

/** What takes so much of it. Bytes. */
export interface Part {
  readonly what: string;
  readonly bytes: number;
}

/** How often the load is repeated: memory grows at first. */
const rounds = 3;

/** The parts of the largest node. `options` are those of `proa bench`; `program` notes what its heap holds, in the directory `notes`. */
export async function partMemory(
  program: readonly string[],
  notes: string,
  options: readonly string[],
): Promise<readonly Part[]> {
  const cluster = await RealCluster.start(3, [], { programs: { 1: program, 2: program, 3: program } });
  try {
    const pids = await Promise.all(cluster.ids.map((id) => cluster.pidOf(id)));
    const idle = await Promise.all(pids.map((pid) => usageOf(pid, notes)));
    for (let round = 0; round < rounds; round++) {
      const end = await cluster.proa(["bench", ...options, "--duration", "5s", "--json"]);
      if (end.stdout === "") throw new Error(end.stderr);
    }
    const sizes = pids.map(residentBytes);
    const largest = sizes.indexOf(Math.max(...sizes));
    const { files, own, live, garbage } = await usageOf(pids[largest] ?? 0, notes);
    const first = idle[largest] ?? { own: 0, live: 0 };
    const history = await historyBytes(cluster.endpoint(largest + 1));
    return [
      { what: "the program itself, which all nodes of a machine share", bytes: files },
      { what: "what the node held besides while it was idle and empty", bytes: first.own },
      { what: "the history: old versions with their values", bytes: history },
      { what: "keys and values, free places among them, the end of the log", bytes: live - first.live - history },
      { what: "garbage, until it is collected", bytes: garbage },
      {
        what: "compiled code, SQLite, and what the allocator keeps for the next request",
        bytes: own - first.own - (live - first.live) - garbage,
      },
    ];
  } finally {
    await cluster.stop();
  }
}

/** What is resident of files and of its own; and of the latter what is in use in the heap, and what is not. Bytes. */
async function usageOf(pid: number, notes: string): Promise<Record<"files" | "own" | "live" | "garbage", number>> {
  const files = mappedBytes(pid);
  const own = residentBytes(pid) - files;
  const path = join(notes, `${pid}.json`);
  process.kill(pid, "SIGUSR2");
  await until("the node has noted what it holds", async () => existsSync(path));
  const { before, after } = JSON.parse(readFileSync(path, "utf8")) as MemoryNote;
  rmSync(path);
  return { files, own, live: after, garbage: before - after };
}

async function historyBytes(endpoint: string): Promise<number> {
  const metrics = await (await fetch(`http://${endpoint}/metrics`)).text();
  return Number(/^proa_history_memory_bytes\S* (\S+)/m.exec(metrics)?.[1]);
}

/** Resident parts of files, such as the executable. */
function mappedBytes(pid: number): number {
  const [, kilobytes = "0"] = /^RssFile:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? [];
  return Number(kilobytes) * 1024;
}
