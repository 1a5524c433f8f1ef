/**
 * The two ways to start a program with its guard. A process group of its own is the reliable way to reach all children
 * of a program, but the runtimes create one only together with a new session, which has no controlling terminal.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { randomUUID } from "node:crypto";
import { closeSync, constants, openSync } from "node:fs";
import { Writable } from "node:stream";
import { gateScript, guardScript, signalFamilyScript, terminalGuardScript } from "./guard_script.ts";
import { exitStatusOf, startedPid } from "./process_group.ts";
import { signalProcess } from "../../src/host/processes.ts";
import { assert } from "../../src/lib/assert.ts";
import { orNull } from "../../src/lib/system_errors.ts";

export interface Program {
  readonly program: string;
  readonly programArguments: readonly string[];
  readonly env: NodeJS.ProcessEnv;
}

/** A program that runs as soon as its guard has received the first line. */
export interface StartedProgram {
  /** Resolves to the exit status: 128 + N where signal N ended it. */
  readonly status: Promise<number>;
  readonly guard: Writable;
  /** Sends a signal to the program and its children. */
  signal(signal: NodeJS.Signals): void;
  /** The same for a signal that this process has received, unless the program has received it too. */
  forward(signal: NodeJS.Signals): void;
}

/** Whether this process has a controlling terminal, even if its input and output are redirected. */
export function hasTerminal(): boolean {
  return orNull(() => closeSync(openSync("/dev/tty", constants.O_RDONLY | constants.O_NONBLOCK))) !== null;
}

/** The program shares a new process group with its guard, so the id of the group cannot be reused. */
export async function startInOwnSession({ program, programArguments, env }: Program): Promise<StartedProgram> {
  const child = spawn("/bin/sh", ["-c", guardScript, "proa", program, ...programArguments], {
    env,
    stdio: ["inherit", "inherit", "inherit", "pipe"],
    detached: true,
  });
  const status = exitStatusOf(child);
  const pid = await startedPid(child);
  process.kill(-pid, 0); // throws unless the child leads its own group; else the guard would kill ours
  const signal = (name: NodeJS.Signals): void => void signalProcess(-pid, name);
  return { status, guard: pipeTo(child), signal, forward: signal };
}

/** The program stays in proa's process group, so the shell's job control applies to both. */
export async function startAtTerminal({ program, programArguments, env }: Program): Promise<StartedProgram> {
  const marker = randomUUID();
  const child = spawn("/bin/sh", ["-c", gateScript, "proa", program, ...programArguments], {
    env: { ...env, PROA_LOCK_GUARD: marker },
    stdio: ["inherit", "inherit", "inherit", "pipe"],
  });
  const status = exitStatusOf(child);
  const pid = await startedPid(child);
  const family = ["guard", String(pid), marker, String(process.pid)];
  const options = { env: { PATH: env["PATH"] }, detached: true };
  const guard = spawn("/bin/sh", ["-c", terminalGuardScript, ...family], {
    ...options,
    stdio: ["ignore", "ignore", "ignore", "pipe"],
  });
  const gate = pipeTo(child);
  void exitStatusOf(guard).then((guardStatus) => gate.end(guardStatus === 0 ? "\n" : ""));
  process.kill(-(await startedPid(guard)), 0); // as above
  const signal = (name: NodeJS.Signals): void => {
    const args = ["-c", signalFamilyScript, ...family, name.slice("SIG".length)];
    spawn("/bin/sh", args, { ...options, stdio: "ignore" }).on("error", () => child.kill(name));
  };
  const witness = new GroupWitness();
  const forward = async (name: NodeJS.Signals): Promise<void> => {
    if (!(await witness.hasReceivedSignal())) return signal(name);
    orNull(() => process.kill(-pid, name)); // some programs, such as timeout, move to a group of their own
  };
  return { status, guard: pipeTo(guard), signal, forward: (name) => void forward(name) };
}

function pipeTo(child: ChildProcess): Writable {
  const pipe = child.stdio[3];
  assert(pipe instanceof Writable, "descriptor 3 of the shell is not a pipe");
  return pipe.on("error", () => undefined); // the shell was killed
}

/**
 * Distinguishes a signal to the whole process group, such as Ctrl-C, from a signal to proa alone. Many programs treat a
 * second SIGINT as a request to skip their cleanup. The witness is an idle shell in the group, which such a signal ends.
 */
class GroupWitness {
  private shell = idleShell();

  /** Whether the group has received a signal since the last call. */
  hasReceivedSignal(): Promise<boolean> {
    const { input, wasSignalled } = this.shell;
    input.end();
    this.shell = idleShell();
    return wasSignalled;
  }
}

function idleShell(): { readonly input: Writable; readonly wasSignalled: Promise<boolean> } {
  const shell = spawn("/bin/sh", ["-c", "read -r line"], { env: {}, stdio: ["pipe", "ignore", "ignore"] });
  const failed = new Promise<boolean>((resolve) => shell.on("error", () => resolve(false)));
  const wasSignalled = Promise.race([failed, exitStatusOf(shell).then((status) => status > 128)]);
  return { input: shell.stdin.on("error", () => undefined), wasSignalled };
}
