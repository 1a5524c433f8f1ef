/**
 * Runs a command in the test's process, at about a tenth of the cost of a process. The command gets its own arguments,
 * variables, working directory and standard streams, which are files.
 *
 * Use the executable for signals, pipes, terminals, time zones, a node's start, a job, an expired `--timeout`, and
 * any other command that exits before its end.
 * `PROA_E2E_PROGRAM` runs these commands as processes too.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { choices } from "../../cli/client/client.ts";
import { splitLine } from "../../cli/input/shell_words.ts";
import { main } from "../../cli/main.ts";
import { outputQueues, stdoutReader, warnings } from "../../cli/output/output.ts";
import { onLostAccess, warnOfLostAccess } from "../../src/lib/files/acl.ts";
import { bunRuntime } from "../../src/runtime/bun.ts";
import { portableLauncher } from "../../src/runtime/launcher.ts";
import { libraryName } from "../../src/runtime/unix_datagram.ts";
import { fixedEnvironment } from "../helpers/child_process.ts";
import { type Finished, run, type RunOptions } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const { dlopen } = process.getBuiltinModule("bun:ffi");
const usesProcesses = process.platform !== "linux" || process.env["PROA_E2E_PROGRAM"] !== undefined;
const libc = usesProcesses
  ? null
  : dlopen(libraryName, { dup: { args: ["i32"], returns: "i32" }, dup2: { args: ["i32", "i32"], returns: "i32" } });
/** Bun's own launcher would reap every child of this process from then on, also those of later test files. */
const runtime = { ...bunRuntime, launcher: async () => portableLauncher };
const events = ["SIGINT", "SIGTERM", "exit", "uncaughtException", "unhandledRejection"];
/** The timers of the running command. A node in this process has timers too, which must stay. */
const timers = new AsyncLocalStorage<Timer[]>();
let previous: Promise<unknown> = Promise.resolve();

/** The end of `proa` with `args`. Concurrent calls run one after the other. */
export async function proa(args: readonly string[], options: RunOptions = {}): Promise<Finished> {
  if (usesProcesses) return run((await import("../helpers/binary.ts")).proaBinary(), args, options);
  const finished = previous.then(() => withStreams(options.stdin ?? "", () => statusOf(args, options)));
  previous = finished.catch(() => undefined);
  return finished;
}

/**
 * Returns a function that runs a line such as `EDITOR=true proa kv edit 'a b'`, with the quoting of bash. Its result is
 * stderr and stdout, followed by the exit status unless that is 0.
 */
export function commandsWith(options: RunOptions): (line: string, stdin?: string) => Promise<string> {
  return async (line, stdin) => {
    const { words } = splitLine(line.trim(), "bash");
    const start = words.indexOf("proa");
    if (start === -1) throw new Error(`not a command of proa: ${line}`);
    const variables = Object.fromEntries(words.slice(0, start).map((word) => word.split(/=(.*)/s)));
    const env = { ...options.env, ...variables };
    const { status, stdout, stderr } = await proa(words.slice(start + 1), { ...options, env, stdin });
    return stderr + stdout + (status === 0 ? "" : `exit ${status}`);
  };
}

async function withStreams(stdin: string, body: () => Promise<number>): Promise<Finished> {
  let finished: Finished;
  await inTempDirectory(async (directory) => {
    const paths = ["stdin", "stdout", "stderr"].map((name) => join(directory, name));
    writeFileSync(paths[0], stdin);
    using undo = new DisposableStack();
    for (const [stream, path] of paths.entries()) {
      const original = undo.adopt(libc.symbols.dup(stream), closeSync);
      libc.symbols.dup2(undo.adopt(openSync(path, stream === 0 ? "r" : "a"), closeSync), stream);
      undo.defer(() => void libc.symbols.dup2(original, stream));
    }
    const status = await body();
    finished = { status, stdout: readFileSync(paths[1], "utf8"), stderr: readFileSync(paths[2], "utf8") };
  });
  return finished;
}

/** Runs the entry point until it exits, and undoes its changes to the process. */
async function statusOf(args: readonly string[], { env, cwd = process.cwd() }: RunOptions): Promise<number> {
  const { argv, env: ownVariables, exit } = process;
  const [ownDirectory, ownTimeout, ownListener] = [process.cwd(), setTimeout, warnOfLostAccess];
  const listeners = events.map((event) => process.listeners(event));
  const started: Timer[] = [];
  const statuses: number[] = [];
  const variables = Object.entries({ ...fixedEnvironment, ...env }).filter(([, value]) => value !== undefined);
  process.chdir(cwd);
  Object.assign(process, {
    argv: ["bun", "proa", ...args],
    env: Object.fromEntries(variables),
    exit: (status: number) => statuses.push(status),
  });
  globalThis.setTimeout = (...rest) => {
    const timer = ownTimeout(...rest);
    timers.getStore()?.push(timer);
    return timer;
  };
  try {
    await timers.run(started, () => main(runtime));
    return statuses[0]; // here, an exit returns to its caller
  } finally {
    Object.assign(process, { argv, env: ownVariables, exit }).chdir(ownDirectory);
    globalThis.setTimeout = ownTimeout;
    for (const timer of started) clearTimeout(timer);
    for (const [at, event] of events.entries())
      for (const added of process.listeners(event)) if (!listeners[at].includes(added)) process.off(event, added);
    Object.assign(warnings, { printed: new Set(), asJson: () => false });
    Object.assign(outputQueues, { stdout: null, stderr: null });
    stdoutReader.onClosed = () => undefined;
    choices.clear(); // a later cluster may get the same ports
    onLostAccess(ownListener);
  }
}
