/** The guard of a job in every installed shell: which processes it kills, and when. */
import { describe, expect, test } from "bun:test";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { guardScript } from "../../cli/process/guard_script.ts";
import { processIsRunning } from "../../src/host/processes.ts";
import { spawn, spawnSync } from "../helpers/child_process.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";

const shells = [["/bin/sh"], ["dash"], ["busybox", "sh"], ["bash", "--posix"], ["mksh"], ["yash"], ["ksh"]];
const here = shells.filter(([shell]) => spawnSync("sh", ["-c", `command -v ${shell}`]).status === 0);

/** A job in its own session. It prints the id of a child in another process group, and that of an orphan. */
async function startJob(marker: string): Promise<{ pid: number; pids: number[] }> {
  const script = `trap '' TERM; orphan=$(sleep 600 >/dev/null & echo $!); timeout 600 sh -c "echo $orphan \\$\\$; exec sleep 600"; :`;
  const job = spawn("sh", ["-c", script], {
    detached: true,
    env: { MARKER: marker },
    stdio: ["ignore", "pipe", "ignore"],
  });
  const pid = job.pid ?? NaN;
  const [line] = await once(job.stdout, "data");
  return { pid, pids: [pid, ...String(line).trim().split(" ").map(Number)] };
}

/** Resolves when the guard has ended. Without `closesInput`, only a deadline ends it. */
async function guard(shell: readonly string[], lines: readonly string[], { closesInput = true, source = "proc" } = {}) {
  const args = [...shell.slice(1), "-c", guardScript, "proa-guard", source, "-"];
  const child = spawn(shell[0] ?? "", args, { detached: true, stdio: ["pipe", "ignore", "ignore"] });
  child.stdin.write(lines.map((line) => `${line}\n`).join(""));
  if (closesInput) child.stdin.end();
  await once(child, "exit");
  child.stdin.destroy();
}

const ended = (pids: readonly number[]) => until("the job has ended", () => !pids.some(processIsRunning));

describe.each(here.map((shell) => [shell.join(" "), shell] as const))("the guard in %s", (_, shell) => {
  test.each([
    ["when proa is gone", (pid: number) => [`${pid} - 600.000 -`], { closesInput: true }],
    ["when the deadline passes", (pid: number) => [`${pid} - 0.010 -`], { closesInput: false }],
    [
      "when the deadline is shortened",
      (pid: number) => [`${pid} - 600.000 -`, `${pid} - 0.010 -`],
      { closesInput: false },
    ],
    ["by its marker, before its id is known", (_: number, marker: string) => [`new ${marker} - -`], {}],
    ["without /proc", (pid: number) => [`${pid} - - -`], { source: "ps" }],
  ] as const)("kills the whole job %s", async (_, lines, options) => {
    const [marker, otherMarker] = [crypto.randomUUID(), crypto.randomUUID()];
    const [job, other] = await Promise.all([startJob(marker), startJob(otherMarker)]);
    await guard(shell, lines(job.pid, marker), options);
    await ended(job.pids);
    expect(other.pids.filter(processIsRunning)).toEqual(other.pids);
    await guard(shell, [`${other.pid} - - -`]);
  });

  test("cancels a timer that is already sleeping", async () => {
    const args = [...shell.slice(1), "-c", guardScript, "proa-guard", "proc", "-"];
    const child = spawn(shell[0], args, { detached: true, stdio: ["pipe", "ignore", "ignore"] });
    try {
      child.stdin.write("- - 600.000 -\n");
      const timer = await until("a timer exists", () =>
        parseInt(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8")),
      );
      await until("the timer sleeps", () => readFileSync(`/proc/${timer}/stat`, "utf8").includes(") S "));
      child.stdin.write("- - - -\n");
      await until("the timer has ended", () => !processIsRunning(timer));
    } finally {
      child.stdin.end();
    }
    expect(await once(child, "exit")).toEqual([null, "SIGKILL"]);
  });

  test("spares a job whose deadline was replaced, and removes the folder of the last job", () =>
    inTempDirectory(async (directory) => {
      const [first, second] = await Promise.all([startJob("first"), startJob("second")]);
      const folder = join(directory, "a folder *");
      mkdirSync(folder);
      const lines = [`${first.pid} - 0.500 -`, "- - - -", `${second.pid} - 1.000 ${folder}`];
      await guard(shell, lines, { closesInput: false });
      await ended(second.pids);
      expect([first.pids.filter(processIsRunning), existsSync(folder), existsSync(directory)]).toEqual([
        first.pids,
        false,
        true,
      ]);
      await guard(shell, [`${first.pid} - - -`]);
    }));
});
