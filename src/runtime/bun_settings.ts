/**
 * The engine settings of a node. Bun reads them from the environment, and only at process start. They are no stable
 * interface, and Bun exits if it does not know one of the `BUN_JSC_` variables.
 */
import { realpathSync } from "node:fs";
import type * as Ffi from "bun:ffi";
import type { MemoryMode } from "./runtime.ts";

type Settings = Readonly<Record<string, string>>;

/** The version that accepts all settings, and that the executable contains. */
export const testedBunVersion: string = "1.5.0";

/** Each group but the last three saves more than 10% of CPU time, latency or memory on a workload of bench/compare.ts. */
const normal: Settings = {
  // Keep freed memory for 10 s. Under load it is reused at once, and returning it doubles the page faults.
  MIMALLOC_PURGE_DELAY: "10000",
  MIMALLOC_PURGE_HOLES_MIN_INTERVAL: "10000",
  // Collect when the heap has grown by a fifth, on machines of any size. Stored values count as heap, so the default
  // would let garbage grow to a multiple of the data.
  BUN_JSC_heapGrowthMaxIncrease: "0.2",
  BUN_JSC_heapGrowthFunctionThresholdInMB: "0",
  // Let a small heap reach 30 MiB first. A fifth of it fills so fast that full collections add to the tail latency.
  // 120 MB would lower the p99 by another fifth, but every busy node would need 30 to 50 MB more.
  BUN_JSC_largeHeapSize: `${30 * 2 ** 20}`,
  // Collect only new objects until the heap has grown by about half. With 0.15 or more, the survivors of one collection
  // under write load make the next one full.
  BUN_JSC_minEdenToOldGenerationRatio: "0.11",
  // Allocation triggers enough collections, so the timer runs every 30 s instead of every second.
  BUN_GC_TIMER_INTERVAL: "30000",
  // A member may return under its name at another address. By default, Bun would use the old one for 30 s.
  BUN_CONFIG_DNS_TIME_TO_LIVE_SECONDS: "1",
  // Each forwarded HTTP watch is an open request. By default, 256 of them would hold up every other request to a peer.
  BUN_CONFIG_MAX_HTTP_REQUESTS: "65535",
  // Threads for parallel reads from disk, beside syncs and password checks. The default is one for each core.
  UV_THREADPOOL_SIZE: "16",
};

/** `--memory small` returns freed memory at once, and collects sooner. */
const small: Settings = {
  ...normal,
  MIMALLOC_PURGE_DELAY: "0",
  MIMALLOC_PURGE_HOLES_MIN_INTERVAL: "25",
  MIMALLOC_PURGE_HOLES_LARGE_FLOOR: "0",
  BUN_JSC_heapGrowthMaxIncrease: "0.1",
  BUN_JSC_largeHeapSize: `${8 * 2 ** 20}`,
  // A full collection pauses the node ten times as long as one of new objects. With a ratio near or above the growth, the
  // buffers of a single large request make every second collection a full one. The growth stays the same in a full container.
  BUN_JSC_minEdenToOldGenerationRatio: "0.07",
  BUN_JSC_heapGrowthSteepnessFactor: "0.001",
  // By default, every collection is full above 80% of a container's memory, which a busy node in 256 MiB always uses.
  // The health monitor collects near the limit instead.
  BUN_JSC_criticalGCMemoryThreshold: "1",
  BUN_GC_TIMER_INTERVAL: "1000",
  // For the sources and a cross-compiled build: the last tier of the JIT compiler needs the most memory.
  BUN_JSC_useFTLJIT: "0",
};

/** The settings on {@link testedBunVersion}. A node that starts with these variables does not re-execute itself. */
export const nodeEngineSettings = normal;

const settingsFor: Readonly<Record<MemoryMode, Settings>> = { normal, small };

/** The part of `settings` that this version of Bun is known to start with. Bun ignores the other variables if it lacks them. */
export function usableSettings(settings: Settings, version: string): Settings {
  if (version === testedBunVersion) return settings;
  return Object.fromEntries(Object.entries(settings).filter(([name]) => !name.startsWith("BUN_JSC_")));
}

/**
 * Re-executes this process with the settings and `args`, unless it has them or cannot. A variable that the user has set
 * is kept, unless it has the normal value.
 */
export function applyEngineSettings(args: readonly string[], memory: MemoryMode): void {
  const { env, platform } = process;
  if (platform === "win32" || typeof process.execve !== "function") return;
  const wanted = Object.entries(settingsFor[memory]).filter(
    ([name, value]) => env[name] !== value && (env[name] === undefined || env[name] === normal[name]),
  );
  const missing = usableSettings(Object.fromEntries(wanted), Bun.version);
  if (Object.keys(missing).length === 0) return;
  try {
    process.execve(invokedPath(), [process.argv0, ...args], { ...process.env, ...missing });
  } catch {
    // The executable was just replaced. The node runs without the settings.
  }
}

/** Bun reads this one variable from the C library at its first lookup. `process.env` and child processes do not see it. */
export function shortenDnsCache(): void {
  if (process.platform !== "linux") return;
  const name = "BUN_CONFIG_DNS_TIME_TO_LIVE_SECONDS";
  try {
    const { dlopen } = process.getBuiltinModule("bun:ffi") as typeof Ffi;
    const { setenv } = dlopen("libc.so.6", { setenv: { args: ["ptr", "ptr", "i32"], returns: "i32" } }).symbols;
    setenv(Buffer.from(`${name}\0`), Buffer.from(`${normal[name]}\0`), 0); // keeps a value that the user has set
  } catch {
    // A memory limit leaves no room for compiled code. The command runs with the default.
  }
}

/** The path by which the executable was started. If it is a link, the process keeps the name of that link. */
function invokedPath(): string {
  const path = Bun.which(process.argv0);
  return path !== null && realpathSync(path) === realpathSync(process.execPath) ? path : process.execPath;
}
