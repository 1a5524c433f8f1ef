/** The guard of `proa lock` in every installed shell: which processes it kills, and its independence of the environment. */
import { describe, expect, test } from "bun:test";
import { spawn, spawnSync, type ChildProcess } from "../helpers/child_process.ts";
import { once } from "node:events";
import { Writable } from "node:stream";
import { guardScript } from "../../cli/process/guard_script.ts";

const shells = [["/bin/sh"], ["dash"], ["busybox", "sh"], ["bash", "--posix"], ["mksh"], ["yash"], ["ksh"]];
const here = shells.filter(([shell]) => spawnSync("sh", ["-c", `command -v ${shell}`]).status === 0);

interface Ended {
  readonly status: number | string | null;
  readonly stdout: string;
}

/** Runs `program` under the guard, which is told `lines`; with `keeps`, the pipe to it stays open until the program has ended. */
async function guarded(
  shell: readonly string[],
  program: string,
  { lines, keeps, env = {} }: { readonly lines: string; readonly keeps: boolean; readonly env?: NodeJS.ProcessEnv },
): Promise<Ended> {
  const args = [...shell.slice(1), "-c", guardScript, "proa", "sh", "-c", program];
  const child: ChildProcess = spawn(shell[0] ?? "", args, {
    detached: true,
    env,
    stdio: ["ignore", "pipe", "inherit", "pipe"],
  });
  let stdout = "";
  child.stdout?.setEncoding("utf8").on("data", (text: string) => (stdout += text));
  const pipe = child.stdio[3];
  if (!(pipe instanceof Writable)) throw new Error("descriptor 3 is no pipe");
  pipe.on("error", () => undefined);
  if (keeps) pipe.write(lines);
  else pipe.end(lines);
  const closed = once(child, "close"); // all who had its stdout are gone
  const [code, signal] = (await once(child, "exit")) as [number | null, string | null];
  if (keeps) pipe.end("end\n");
  await closed;
  if (signal === null) endTimers(child);
  return { status: signal ?? code, stdout };
}

/** The guard's last `sleep` outlives a program that exits by itself. */
function endTimers({ pid }: ChildProcess): void {
  spawnSync("sh", ["-c", `kill -s KILL -- -${pid}`]);
}

const stubborn = "trap '' TERM; sleep 600 & while :; do sleep 600; done";

/** Runs the same in all shells at once. */
async function inEach(run: (shell: readonly string[]) => Promise<unknown>, expected: unknown): Promise<void> {
  const ended = await Promise.all(here.map(async (shell) => [shell[0], await run(shell)]));
  expect(ended).toEqual(here.map((shell) => [shell[0], expected]));
}

describe(`the guard in ${here.map((shell) => shell.join(" ")).join(", ")}`, () => {
  test("does not start the program if proa has already exited", () =>
    inEach((shell) => guarded(shell, "echo on", { lines: "", keeps: false }), { status: 125, stdout: "" }));

  for (const [when, lines, keeps] of [
    ["when the deadline passes", "0.100 0.100\n", true],
    ["when the deadline is shortened", "600.000\n0.100\n", true],
    ["when proa exits", "600.000\n", false],
  ] as const) {
    test(`kills the whole process group ${when}`, () =>
      inEach((shell) => guarded(shell, stubborn, { lines, keeps }), { status: "SIGKILL", stdout: "" }));
  }

  test("lets a program and its background processes finish when the deadline is extended", () => {
    const program = "trap : TERM; kill -TERM 0; sleep 2.5; (sleep 0.5; echo later) & echo on; exit 7";
    return inEach((shell) => guarded(shell, program, { lines: "2.000\n600.000\n", keeps: true }), {
      status: 7,
      stdout: "on\nlater\n",
    });
  });

  test("neither depends on nor modifies the environment", async () => {
    const stranger = spawn("sleep", ["600"]);
    const pid = String(stranger.pid);
    const names = ["times", "turn", "time", "event", "number", "newest", "timer", "seconds", "go"];
    const functions = ["kill", "sleep", "read", "echo"].map((name) => [
      `BASH_FUNC_${name}%%`,
      `() { /bin/kill ${pid}; }`,
    ]);
    const env = Object.fromEntries([...names.map((name) => [name, pid]), ...functions]) as NodeJS.ProcessEnv;
    const program = `/bin/echo ${names.map((name) => `$${name}`).join(" ")}; exec /bin/sleep 600`;
    await inEach((shell) => guarded(shell, program, { lines: "0.300\n0.500\n", keeps: true, env }), {
      status: "SIGKILL",
      stdout: `${names.map(() => pid).join(" ")}\n`,
    });
    expect([stranger.exitCode, stranger.signalCode]).toEqual([null, null]);
    stranger.kill();
  });
});
