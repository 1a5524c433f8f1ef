/** Implements `proa node start --detach`: runs the same command line in a session of its own, and waits for the node. */
import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { closeSync, createReadStream, fstatSync, mkdirSync, openSync } from "node:fs";
import { constants } from "node:os";
import { dirname, resolve } from "node:path";
import { createInterface } from "node:readline";
import { signedInUser } from "../../client/contexts.ts";
import type { NodeValues } from "../../config/node_settings.ts";
import type { Context, Environment } from "../../context.ts";
import { err } from "../../output/output.ts";
import { detachedVariable, type StartReport } from "../../process/detached.ts";
import { exitOfSignal } from "../../process/stop_signals.ts";
import { readTokenFile } from "../token/subcommands.ts";
import { invitationText } from "./managed.ts";
import { defaultDataDirectory } from "../../../src/demo/paths.ts";
import { readNodeFile } from "../../../src/host/node_file.ts";
import { killNode, stopMs, stopNode } from "../../../src/host/node_process.ts";
import { waitUntil } from "../../../src/host/wait.ts";
import { assert } from "../../../src/lib/assert.ts";
import { durationText } from "../../../src/lib/duration.ts";
import { ProaError, unlessFailed } from "../../../src/lib/errors.ts";
import { exportPipes, isPipe } from "../../../src/lib/pipes.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";
import { wrapWriteErrors } from "../../../src/lib/system_errors.ts";
import { readPemFile } from "../../../src/net/tls/pem.ts";
import { readClusterKey } from "../../../src/transport/mod.ts";

const timeoutMsDefault = 60_000;

/** Exits as the node does if it fails. A timeout or a signal leaves no process that `proa node stop` cannot find. */
export async function startDetached(values: NodeValues, context: Context): Promise<never> {
  const { output, globals } = context;
  const timeoutMs = globals.timeoutMs ?? timeoutMsDefault;
  if (/^\/dev\/(?:stdout|fd\/)/.test(values.auditLog ?? ""))
    throw new ProaError("USAGE", `Cannot write the audit log to ${values.auditLog} with --detach`, {
      hint: "specify a file, or /dev/stderr for the node's log",
    });
  const pipes = readPipes(values);
  const data = resolve(values.data);
  const { log, descriptor } = openLog(data, context.env);
  const start = fstatSync(descriptor).size;
  const state: { report: StartReport; exit: number | null; signal: number | null } = {
    report: {},
    exit: null,
    signal: null,
  };
  // A repeated signal must not end this process before it has stopped the node.
  for (const name of ["SIGINT", "SIGTERM"] as const) process.on(name, () => (state.signal = exitOfSignal[name]));
  const child = spawnSelf(descriptor, pipes, context);
  closeSync(descriptor);
  child.once("exit", (code, signal) => (state.exit = code ?? 128 + constants.signals[signal ?? "SIGKILL"]));
  if (child.stdout !== null)
    createInterface(child.stdout).on("line", (line) => void Object.assign(state.report, JSON.parse(line)));
  await once(child, "spawn");
  await waitUntil(performance.now() + timeoutMs, () => state.report.isReady ?? (state.exit ?? state.signal) !== null);

  const { report, exit, signal } = state;
  const { invitation, isReady = false } = report;
  const joinText = invitation === undefined ? "" : invitationText(invitation, ["--detach"]);
  assert(child.pid !== undefined, "started process without an id");
  const spawned = { pid: child.pid };
  const file = readNodeFile(data);
  const node = file?.pid === spawned.pid ? file : null;
  const isStopped = exit === null && (signal !== null || node === null);
  if (isStopped && !(await stopNode(spawned, performance.now() + stopMs)))
    await killNode(spawned, performance.now() + stopMs);
  const hasSucceeded = isReady && exit === null && signal === null && node !== null;
  if (!hasSucceeded || (output.mode === "table" && !output.quiet))
    for await (const text of createReadStream(log, { start, encoding: "utf8" })) err(String(text));
  if (hasSucceeded) {
    const { id, pid, service } = node;
    const summary = output.quiet ? "" : `node ${id} is ready at ${service} (pid ${pid}, log ${log})\n`;
    output.result({ id, pid, service, data, log, ...invitation }, () => joinText + summary);
    process.exit(0);
  }
  if (invitation !== undefined) output.result(invitation, () => joinText);
  if (signal !== null || exit !== null) process.exit(signal ?? (exit || 1));
  const outcome =
    node === null
      ? `the node had not opened its ports (${report.warning ?? "it was loading its data"}), and was stopped`
      : `node ${node.id} is waiting for a quorum or catching up (${report.status}), and keeps running as pid ${node.pid}`;
  const next =
    node === null
      ? "correct the cause, or raise --timeout"
      : `start the other nodes, or stop this one with: proa node stop --data ${quoteWord(data)}`;
  throw new ProaError("WAIT_TIMEOUT", `Timed out after ${durationText(timeoutMs)}: ${outcome}`, {
    hint: `${next}; the log is ${log}`,
    applied: "unknown",
  });
}

/** The node inherits no descriptors, so this process reads the pipes for it. The node reports invalid contents. */
function readPipes({ tokenFile, clusterKeyFile, cert, key, ca }: NodeValues): string | null {
  const read = (path: string | undefined, reader: (path: string) => unknown): void => {
    if (path !== undefined && isPipe(path)) unlessFailed(() => reader(path));
  };
  read(tokenFile, readTokenFile);
  read(clusterKeyFile, readClusterKey);
  for (const path of [cert, key, ca]) read(path, readPemFile);
  return exportPipes();
}

/** The log is outside the data directory, which must be empty at the first start and may be a missing volume. */
function openLog(data: string, env: Environment): { readonly log: string; readonly descriptor: number } {
  const standard = defaultDataDirectory(env);
  const suffix = standard === null || standard === data ? "" : `-${createHash("sha256").update(data).digest("hex")}`;
  const log = `${standard ?? data}${suffix.slice(0, 9)}.log`;
  const open = (): number => {
    mkdirSync(dirname(log), { recursive: true, mode: 0o700 });
    return openSync(log, "a", 0o600);
  };
  return { log, descriptor: wrapWriteErrors(log, open, "set XDG_STATE_HOME to a writable directory") };
}

function spawnSelf(log: number, pipes: string | null, context: Context): ChildProcess {
  const [program = "", ...args] = [...context.runtime.self, ...process.argv.slice(2)];
  const user = signedInUser(context); // the node has no terminal at which it could ask for the password
  const child = spawn(program, args, {
    detached: true,
    windowsHide: true,
    stdio: [pipes === null ? "ignore" : "pipe", "pipe", log],
    env: {
      ...context.runtime.nodeEnvironment,
      ...context.env,
      ...(user !== undefined && { PROA_PASSWORD: user.slice(user.indexOf(":") + 1) }),
      [detachedVariable]: pipes === null ? "plain" : "pipes",
    },
  });
  child.stdin?.on("error", () => undefined).end(pipes); // the exit status reports an early end
  return child;
}
