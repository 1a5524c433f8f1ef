/** The size of the runtime's pool of threads, which runs asynchronous file operations and password hashes. */
import { availableParallelism } from "node:os";
import process from "node:process";
import type { Runtime } from "./runtime.ts";

/** Bun and Node.js read `UV_THREADPOOL_SIZE` at process start. Deno ignores it, and adds threads on demand. */
export function threadPoolSize({ name }: Pick<Runtime, "name">): number {
  if (name === "deno") return 32;
  return Number(process.env["UV_THREADPOOL_SIZE"]) || (name === "bun" ? Math.max(2, availableParallelism()) : 4);
}
