/**
 * Runs a command, and then ends every process that the command has left behind. The end of stdin stops the command, so
 * nothing survives a parent that is killed either. Linux only.
 *
 *     bun scripts/checks/contained.ts COMMAND...
 *
 * This process is a subreaper: the kernel makes it the parent of every orphan below it, including detached processes. It
 * signals only the command's process group and its own children.
 */
import { dlopen } from "bun:ffi";
import { readdirSync, readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const setChildSubreaper = 36;
const noHang = 1;
/** How long a stopped command may clean up, for example its cgroups and mounts. */
const graceMs = 10_000;

const { prctl, waitpid } = dlopen("libc.so.6", {
  prctl: { args: ["i32", "u64"], returns: "i32" },
  waitpid: { args: ["i32", "ptr", "i32"], returns: "i32" },
}).symbols;

if (prctl(setChildSubreaper, 1) !== 0) throw new Error("Cannot become a subreaper");
// Tests wait for the process id of a detached node to vanish, so orphans must not stay zombies.
process.on("SIGCHLD", () => {
  for (const pid of children()) if (pid !== command.pid) waitpid(pid, null, noHang);
});
const command = Bun.spawn(process.argv.slice(2), { stdio: ["ignore", "inherit", "inherit"], detached: true });
const status = await Promise.race([command.exited, Bun.stdin.text().then(() => null)]);
if (status === null) {
  process.kill(-command.pid, "SIGTERM");
  await Promise.race([command.exited, sleep(graceMs)]);
  command.kill("SIGKILL");
  await command.exited;
}
for (let orphans = children(); orphans.length > 0; orphans = children()) {
  for (const pid of orphans) process.kill(pid, "SIGKILL");
  for (const pid of orphans) waitpid(pid, null, 0);
}
process.exit(status ?? 1);

function children(): readonly number[] {
  const pids = readdirSync("/proc").filter((name) => /^\d+$/.test(name));
  return pids.map(Number).filter((pid) => parentOf(pid) === process.pid);
}

/** Null if the process is gone. */
function parentOf(pid: number): number | null {
  try {
    return Number(readFileSync(`/proc/${pid}/stat`, "latin1").split(") ").at(-1)?.split(" ")[1]);
  } catch {
    return null;
  }
}
