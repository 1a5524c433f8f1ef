/** How Bun runs a node: settings that it reads from the environment, and only when the process begins. */
import type { MemoryUse } from "./runtime.ts";

/**
 * A node under load takes and frees a hundred megabytes a second; memory that the system has to clear costs more than all
 * that is done with it. And it shares its processors with others, which wait while it compiles.
 */
const normal: Readonly<Record<string, string>> = {
  /** The allocator keeps what is freed for so long, in milliseconds: under load nearly all of it is asked for again before. */
  MIMALLOC_PURGE_DELAY: "10000",
  /** And looks for what is free among what is not no more often than that: every time it finds what is about to be asked for. */
  MIMALLOC_PURGE_HOLES_MIN_INTERVAL: "10000",
  /** The collector does not hand single pages of its blocks back. */
  BUN_JSC_decommitUnusedMarkedBlockPages: "0",
  /** The heap may grow by a fifth of what lives in it before it is collected, and not to four times: the store is few objects, so that takes 30 ms. */
  BUN_JSC_heapGrowthMaxIncrease: "0.2",
  /** Else the line above counts only on machines with 16 GiB, and on smaller ones the heap doubles. */
  BUN_JSC_heapGrowthFunctionThresholdInMB: "0",
  /** Old objects are looked at once less than this share of the heap is left for new ones. With the usual third, every second collection would. */
  BUN_JSC_minEdenToOldGenerationRatio: "0.14",
  /** How often it looks whether anything became garbage, in milliseconds: a node with a thousand idle spaces would do little else every second. */
  BUN_GC_TIMER_INTERVAL: "30000",
  /** What runs is compiled to the last degree after ten times as much as usual: else that takes a third of a node's time at first, for what is seldom run, too. */
  BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "1000000",
  /** Towards that a pass of a loop counts as much as a call, not a fifteenth: loops over the commands of a batch are where the time goes. */
  BUN_JSC_ftlTierUpCounterIncrementForLoop: "15",
};

/** For machines that have little: what is freed goes back at once, and what lives is collected sooner. */
const small: typeof normal = {
  ...normal,
  MIMALLOC_PURGE_DELAY: "0",
  MIMALLOC_PURGE_HOLES_MIN_INTERVAL: "100",
  BUN_JSC_decommitUnusedMarkedBlockPages: "1",
  BUN_JSC_heapGrowthMaxIncrease: "0.1",
  BUN_GC_TIMER_INTERVAL: "1000",
  /** The last degree of compiled code takes 4 MB. */
  BUN_JSC_useFTLJIT: "0",
};

/** For nodes that are started with them in their environment, and so need not begin anew. */
export const settingsOfNodes = normal;

const settingsFor: Readonly<Record<MemoryUse, typeof normal>> = { normal, small };

/**
 * Lets this process begin anew with the settings, unless it has them; what the user has set stays, unless that is what nodes
 * usually have. `args` are those of this program. Returns where that cannot be done.
 */
export function useSettingsOfNodes(args: readonly string[], memory: MemoryUse): void {
  const { env, execPath, platform } = process;
  const missing = Object.entries(settingsFor[memory]).filter(
    ([name, value]) => env[name] !== value && (env[name] === undefined || env[name] === normal[name]),
  );
  if (missing.length === 0 || platform === "win32" || typeof process.execve !== "function") return;
  try {
    process.execve(execPath, [process.argv0, ...args], { ...env, ...Object.fromEntries(missing) });
  } catch {
    // The executable was replaced just now: it serves as well without, only slower.
  }
}
