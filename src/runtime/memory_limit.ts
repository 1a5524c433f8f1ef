/** How much memory this process may use. */
import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { join } from "node:path";
import { orNull } from "../lib/system_errors.ts";

/** The lowest limit of the process's cgroup (v1 or v2) and its ancestors, or the machine's memory. Bytes. */
export function memoryLimit(root = "/"): number {
  const groups = read(join(root, "proc/self/cgroup")).matchAll(/^\d+:(|[^:\n]*\bmemory\b[^:\n]*):(.*)$/gm);
  const limits = [...groups].flatMap(([, controllers, path = ""]) => {
    const parts = path.split("/");
    return parts.flatMap((_, at) => {
      const directory = join(root, "sys/fs/cgroup", controllers === "" ? "" : "memory", ...parts.slice(0, at + 1));
      return (controllers === "" ? limitsOfVersion2 : limitsOfVersion1)(directory).map(Number);
    });
  });
  return Math.min(totalmem(), ...limits.filter((limit) => limit > 0));
}

/** Above `memory.high`, the kernel slows the process down so much that the node cannot serve. */
function limitsOfVersion2(directory: string): readonly string[] {
  return ["memory.max", "memory.high"].map((name) => read(join(directory, name)));
}

/** A container sees the limits of its hidden ancestors only in `memory.stat`. */
function limitsOfVersion1(directory: string): readonly string[] {
  const [, inherited = ""] = /^hierarchical_memory_limit (\d+)$/m.exec(read(join(directory, "memory.stat"))) ?? [];
  return [read(join(directory, "memory.limit_in_bytes")), inherited];
}

function read(path: string): string {
  return orNull(() => readFileSync(path, "utf8")) ?? ""; // not Linux, or the cgroup is not visible from this container
}
