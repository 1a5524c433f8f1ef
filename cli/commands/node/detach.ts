/** Implements `proa node start --detach`: runs the same command line in a session of its own, and waits for the node. */
import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { closeSync, createReadStream, fstatSync, mkdirSync, openSync } from "node:fs";
import { constants } from "node:os";
import { dirname, resolve } from "node:path";
import { createInterface } from "node:readline";
import { signedInUser } from "../../client/contexts.ts";
import type { NodeValues } from "../../../src/server/node_settings.ts";
import type { Context, Environment } from "../../context.ts";
import { err } from "../../output/output.ts";
import { detachedVariable, type StartReport } from "../../process/detached.ts";
import { exitOfSignal } from "../../process/stop_signals.ts";
import { readTokenFile } from "../token/subcommands.ts";
import { invitationText } from "./managed.ts";
import { defaultDataDirectory } from "../../../src/host/state_paths.ts";
import { type NodeFile, readNodeFile } from "../../../src/host/node_file.ts";
import { killNode, rejoinAdvice, stopMs, stopNode } from "../../../src/host/node_process.ts";
import { waitUntil } from "../../../src/host/wait.ts";
import { assert } from "../../../src/lib/assert.ts";
import { durationText } from "../../../src/lib/time/duration.ts";
import { ProaError, unlessFailed } from "../../../src/lib/errors.ts";
import { isWildcard, parseHost } from "../../../src/lib/addresses/hosts.ts";
import { exportPipes, isPipe } from "../../../src/lib/files/pipes.ts";
import { quoteWord } from "../../../src/lib/text/shell_quote.ts";
import { wrapWriteErrors } from "../../../src/lib/system_errors.ts";
import { readPemFile } from "../../../src/net/tls/pem.ts";
import { readClusterKey } from "../../../src/transport/mod.ts";
import { descriptorNamedBy } from "../../../src/runtime/descriptor_path.ts";
import { descriptorAt } from "../../../src/runtime/inherited_output.ts";
import { restrictOutput } from "../../output/private_output.ts";
import { queueOutput } from "../../output/queued_output.ts";

const timeoutMsDefault = 60_000;
/** How many of the node's latest warnings a timeout names. */
const warningsMax = 4;
const stderr = 2;
/** A line of the level `info`, in either format of the log. */
const infoLine = /^\S+ info |^\{"time":"[^"]*","level":"info"/;

/**
 * Exits as the node does if it fails. A timeout or a signal leaves no process that `proa node stop` cannot find.
 * `inherited` has the flags that the node repeats from its last start.
 */
export async function startDetached(values: NodeValues, inherited: string, context: Context): Promise<never> {
  const { output, globals } = context;
  const timeoutMs = globals.timeoutMs ?? timeoutMsDefault;
  if (values.auditLog !== undefined) prepareForAuditLog(values.auditLog);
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
  const warnings = new Set<string>();
  const receive = (report: StartReport): void => {
    Object.assign(state.report, report);
    if (report.isServing) warnings.clear(); // the node has got past their causes
    if (report.warning !== undefined) warnings.add(report.warning);
  };
  if (child.stdout !== null)
    createInterface(child.stdout).on("line", (line) => receive(JSON.parse(line) as StartReport));
  await once(child, "spawn");
  await waitUntil(performance.now() + timeoutMs, () => {
    const { isReady, isRemoved, alarm } = state.report;
    return (isReady ?? isRemoved ?? alarm ?? state.exit ?? state.signal) !== null;
  });

  const { report, exit, signal } = state;
  const { invitation, isReady = false, isRemoved = false } = report;
  if (invitation !== undefined) restrictOutput();
  const joinText = invitation === undefined ? "" : invitationText(invitation, ["--detach"]);
  assert(child.pid !== undefined, "started process without an id");
  const spawned = { pid: child.pid };
  const file = readNodeFile(data);
  const node = file?.pid === spawned.pid ? file : null;
  const isStopped = exit === null && (signal !== null || node === null || isRemoved);
  if (isStopped && !(await stopNode(spawned, performance.now() + stopMs)))
    await killNode(spawned, performance.now() + stopMs);
  const hasSucceeded = isReady && exit === null && !isStopped && node !== null;
  const omitsInfo = hasSucceeded && !output.verbose;
  if (!hasSucceeded || (output.mode === "table" && !output.quiet))
    for await (const line of createInterface(createReadStream(log, { start })))
      if (!(omitsInfo && infoLine.test(line))) err(`${line}\n`);
  if (hasSucceeded) {
    const { id, pid, service } = node;
    if (inherited !== "") output.note(`using settings of the last start: ${inherited}`); // one may open a port
    const summary = output.quiet
      ? ""
      : `node ${id} is ready at ${addressText(node, values)} (pid ${pid}, log ${log})\n`;
    output.result({ id, pid, service, data, log, ...invitation }, () => joinText + summary);
    process.exit(0);
  }
  if (invitation !== undefined) output.result(invitation, () => joinText);
  if (exit !== null && child.signalCode !== null)
    output.note(`proa: error: ${child.signalCode} ended the node before it was ready; the log is ${log}`);
  if (signal !== null || exit !== null) process.exit(signal ?? (exit || 1));
  const error = notReadyError(node, report, { data, timeoutMs, warnings: [...warnings].slice(-warningsMax) });
  throw error.with({ hint: [...error.hintParts, `; the log is ${log}`] });
}

/** The node inherits no descriptor of this command, whose own output may be redirected to the audit log. */
function prepareForAuditLog(path: string): void {
  const named = descriptorNamedBy(path, null);
  if (named !== null && named !== stderr)
    throw new ProaError("USAGE", `Cannot write the audit log to ${path} with --detach`, {
      hint: "specify a file, or /dev/stderr for the node's log",
    });
  if (named === null && descriptorAt(path) !== null) queueOutput({ appends: true });
}

/** Adds the local address if the node is bound to another port or a specific host, where the advertised address may not lead. */
function addressText({ service, localService = service }: NodeFile, { listenClient }: NodeValues): string {
  const hasOtherPort = parseHost(service)?.port !== parseHost(localService)?.port;
  const hasOtherHost = listenClient !== undefined && !isWildcard(listenClient.host) && localService !== service;
  return hasOtherPort || hasOtherHost ? `${service}, on this host at ${localService}` : service;
}

/** `node` is null if the node has not opened its ports. */
function notReadyError(
  node: NodeFile | null,
  { isRemoved, alarm, status, warning = "it was loading its data" }: StartReport,
  { data, timeoutMs, warnings }: Readonly<{ data: string; timeoutMs: number; warnings: readonly string[] }>,
): ProaError {
  const timedOut = (outcome: string, hint: string): ProaError =>
    new ProaError("WAIT_TIMEOUT", `Timed out after ${durationText(timeoutMs)}: ${outcome}`, {
      hint,
      applied: "unknown",
    });
  if (node === null)
    return timedOut(
      `the node had not opened its ports (${warning}), and was stopped`,
      "correct the cause, or raise --timeout",
    );
  const { id, pid } = node;
  if (isRemoved)
    return new ProaError("DATA_FOREIGN", `Node ${id} was removed from its cluster or replaced, and has been stopped`, {
      hint: `to use this host again, empty ${quoteWord(data)} and ${rejoinAdvice(data)}`,
    });
  const stop = `proa node stop --data ${quoteWord(data)}`;
  if (alarm !== undefined)
    return new ProaError("DATA_CORRUPT", `Node ${id} is out of service (${alarm}), and keeps running as pid ${pid}`, {
      hint: `replace its data with a copy from the cluster: proa node repair --data ${quoteWord(data)}`,
      applied: "yes",
    });
  const waiting = `node ${id} is waiting for a quorum or catching up (${status}), and keeps running as pid ${pid}`;
  if (warnings.length === 0) return timedOut(waiting, `start the other nodes, or stop this one with: ${stop}`);
  return timedOut(
    `${waiting}; it reports: ${warnings.join("; ")}`,
    `correct these causes and start any node that is down, or stop this node with: ${stop}`,
  );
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
