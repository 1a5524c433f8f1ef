/** Builds and runs load.go, the load generator that uses etcd's own client. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Result, Workload } from "./rows.ts";

export interface LoadOptions {
  readonly endpoints: readonly string[];
  /** The CA file; null for plain connections. */
  readonly ca: string | null;
  /** Whether to sign in as {@link user}. */
  readonly hasUsers?: boolean;
  readonly seconds: number;
  /** Called when the setup is done and the measurement starts. */
  readonly onStart?: () => void;
}

/** The workload `add-users` creates this user, whose password is its name. */
export const user = "bench";

/** The workloads that only the library has. */
const libraryWorkloads = ["get-lease", "first-puts", "semaphore"];

export const goProgram = join(import.meta.dirname, "..", "..", "dist", "etcd-load");

/** Requires Debian's golang-go and golang-etcd-server-dev. */
export function buildGoLoad(): void {
  const env = { ...process.env, GO111MODULE: "off", GOPATH: "/usr/share/gocode", GOFLAGS: "" };
  const args = ["build", "-o", goProgram, "load.go", "alarm.go", "locks.go", "relay.go", "floor.go"];
  execFileSync("go", args, { cwd: import.meta.dirname, env, stdio: "inherit" });
}

export async function goLoad(workload: Workload, options: LoadOptions, signal: AbortSignal): Promise<Result> {
  if (libraryWorkloads.includes(workload[0])) return {};
  const { endpoints, ca, hasUsers = false, seconds, onStart } = options;
  const flags = [
    `-endpoints=${endpoints.join()}`,
    `-ca=${ca ?? ""}`,
    `-user=${hasUsers ? user : ""}`,
    `-seconds=${seconds}`,
  ];
  const child = spawn(goProgram, [...flags, ...workload.map(String)], { stdio: ["ignore", "pipe", "pipe"], signal });
  let [result, lastError] = ["", ""];
  createInterface(child.stderr).on("line", (line) => (lastError = line));
  createInterface(child.stdout).on("line", (line) => (line === "start" ? onStart?.() : (result = line)));
  await once(child, "close");
  if (child.exitCode !== 0) throw new Error(`${workload.join(" ")} failed: ${lastError}`);
  return JSON.parse(result) as Result;
}
