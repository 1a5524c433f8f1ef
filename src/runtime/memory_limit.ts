/** How much memory this process may use. */
import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { join } from "node:path";

/** The lowest limit of the process's cgroup (v1 or v2) and its ancestors, or the machine's memory. Bytes. */
export function memoryLimit(root = "/"): number {
  const groups = read(join(root, "proc/self/cgroup")).matchAll(/^\d+:(|[^:\n]*\bmemory\b[^:\n]*):(.*)$/gm);
  const limits = [...groups].flatMap(([, controllers, path = ""]) => {
    const [mount, file] = controllers === "" ? ["", "memory.max"] : ["memory", "memory.limit_in_bytes"];
    const parts = path.split("/");
    return parts.map((_, at) => Number(read(join(root, "sys/fs/cgroup", mount, ...parts.slice(0, at + 1), file))));
  });
  return Math.min(totalmem(), ...limits.filter((limit) => limit > 0));
}

function read(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return ""; // not Linux, or the cgroup is not visible from this container
  }
}
