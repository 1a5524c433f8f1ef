/** Detects the current runtime, for programs that embed proa. The executables select their runtime explicitly. */
import process from "node:process";
import type { Runtime } from "./runtime.ts";

/** Loads the adapter for Bun, Deno or Node.js. */
export async function currentRuntime(): Promise<Runtime> {
  if ("bun" in process.versions) return (await import("./bun.ts")).bunRuntime;
  if ("deno" in process.versions) return (await import("./deno.ts")).denoRuntime;
  return (await import("./node.ts")).nodeRuntime;
}
