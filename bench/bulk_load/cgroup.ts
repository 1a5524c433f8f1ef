/** A memory cgroup without swap, as a child of this program's own cgroup. Supports cgroup v1 and v2. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** Enough that the memory limits the connections. */
const descriptorsMax = 16_384;

export class Cgroup {
  private readonly directory: string;
  private readonly isVersion1: boolean;

  /** Throws if the kernel denies the cgroup, its limits, or moving a process into it. */
  constructor(name: string, limitBytes: number) {
    const own = readFileSync("/proc/self/cgroup", "utf8");
    const version1 = /^\d+:[^:\n]*\bmemory\b[^:\n]*:(.*)$/m.exec(own)?.[1];
    const parent = join(
      "/sys/fs/cgroup",
      version1 === undefined ? (/^0::(.*)$/m.exec(own)?.[1] ?? "") : `memory${version1}`,
    );
    this.isVersion1 = version1 !== undefined;
    this.directory = join(parent, name);
    try {
      mkdirSync(this.directory);
      this.setLimits(limitBytes);
      execFileSync("sh", this.shellArguments(["true"]), { stdio: "pipe" });
    } catch (cause) {
      this.remove();
      const need = this.isVersion1
        ? "write access"
        : "write access and the memory controller in cgroup.subtree_control";
      throw new Error(`Cannot create a memory cgroup in ${parent}, which needs ${need}: ${String(cause)}`, { cause });
    }
  }

  /** The arguments with which `sh` enters the cgroup, limits its descriptors, and replaces itself with `command`. */
  shellArguments(command: readonly string[]): string[] {
    const script = `echo $$ > "$0" && ulimit -n ${descriptorsMax} && exec "$@"`;
    return ["-c", script, join(this.directory, "cgroup.procs"), ...command];
  }

  /** Includes the page cache, so a node that writes much reaches the limit. 0 if the kernel records no peak. */
  get peakBytes(): number {
    return Number(this.read(this.isVersion1 ? "memory.max_usage_in_bytes" : "memory.peak"));
  }

  /** How many processes the kernel has killed for exceeding the limit. */
  get kills(): number {
    return Number(
      /^oom_kill (\d+)/m.exec(this.read(this.isVersion1 ? "memory.oom_control" : "memory.events"))?.[1] ?? 0,
    );
  }

  /** Blocks for up to ten seconds while killed processes exit, because an exit handler cannot await them. */
  remove(): void {
    if (!existsSync(this.directory)) return;
    for (let tries = 0; tries < 200 && this.read("cgroup.procs") !== ""; tries++) Bun.sleepSync(50);
    rmdirSync(this.directory);
  }

  private setLimits(limitBytes: number): void {
    // The swap files exist only if the kernel accounts for swap.
    const swapFile = this.isVersion1 ? "memory.memsw.limit_in_bytes" : "memory.swap.max";
    this.write(this.isVersion1 ? "memory.limit_in_bytes" : "memory.max", limitBytes);
    if (this.isVersion1) this.write("memory.swappiness", 0);
    if (existsSync(join(this.directory, swapFile))) this.write(swapFile, this.isVersion1 ? limitBytes : 0);
  }

  private write(file: string, value: number): void {
    writeFileSync(join(this.directory, file), String(value), { flag: "r+" });
  }

  private read(file: string): string {
    const path = join(this.directory, file);
    return existsSync(path) ? readFileSync(path, "utf8") : "";
  }
}
