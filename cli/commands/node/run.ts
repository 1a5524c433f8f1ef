/** What `proa node start` does: serves until it is told to end, and stops at once when something breaks. */
import { resolve } from "node:path";
import type { NodeValues } from "../../config/node_settings.ts";
import type { Context } from "../../context.ts";
import { setProcessAuthorization } from "../../../src/client/credentials.ts";
import { runningCluster } from "./join.ts";
import { errorReport } from "../../output/error_report.ts";
import { err } from "../../output/output.ts";
import { placesOf } from "../../config/places.ts";
import { drainMs, startNode } from "../../../src/server/start_node.ts";
import { productVersion } from "../../version.ts";
import { journalMarks } from "../../process/journal.ts";
import { serviceManager } from "../../process/service_manager.ts";
import { exitOfSignal, StopSignals } from "../../process/stop_signals.ts";
import { CorruptError, ProaError } from "../../../src/lib/errors.ts";
import { jsonLogger, lineLogger, type LogLevel } from "../../../src/lib/logger.ts";
import { defaultLimits, type NodeLimits, smallMemoryLimits } from "../../../src/node/mod.ts";
import type { NodeTlsSettings } from "../../../src/net/tls/node_tls.ts";

/** How long a node may take to close its connections and its log. Milliseconds. */
const closeMs = 10_000;

/** What only the command line says. */
export interface TypedAlone {
  readonly allowFaults: string | undefined;
  readonly exitWithParent: boolean;
}

/** Runs until SIGTERM, SIGINT or, if asked for, the end of stdin; then ends the process with 143, 130 or 0. */
export async function runNode(
  values: NodeValues,
  options: TypedAlone,
  { runtime, output, env }: Context,
): Promise<never> {
  const { id, data, cluster, logLevel, mtu = null } = values;
  const limits = limitsOf(values);
  const isJson = values.logFormat === "json";
  const marked = journalMarks(env);
  crashOnUncaughtError({ json: isJson || output.mode !== "table", data, marked });
  const signals = new StopSignals().first.then((signal) => exitOfSignal[signal]);
  const ends = options.exitWithParent ? [signals, endOfInput().then(() => 0)] : [signals];
  const write = (line: string, level: LogLevel): void => {
    err(marked(line, level));
  };
  const lines = { minLevel: logLevel, timestamp: () => new Date().toISOString(), write };
  const logger = isJson ? jsonLogger({ ...lines, always: { node: id } }) : lineLogger(lines);
  const manager = await serviceManager(runtime, env, logger);
  const transport = { kind: values.transport, mtu, clusterKeyFile: values.clusterKeyFile ?? null };
  const { servers, observers } = placesOf(values);
  const tls = tlsOf(values);
  if (tls !== null && values.join !== undefined) {
    const [{ secureNode }, { setProcessSecurity }] = await Promise.all([
      import("../../../src/server/secure_node.ts"),
      import("../../../src/client/security.ts"),
    ]);
    setProcessSecurity(secureNode(tls, logger).service.security); // the cluster is asked as nodes ask each other
  }
  const join = values.join === undefined ? null : await runningCluster(values.join, { id, data: resolve(data) });
  const settings = {
    id,
    servers,
    observers,
    listen: { replicate: values.listen ?? null, service: values.listenService ?? null },
    join,
    data: resolve(data),
    cluster: join?.cluster ?? cluster,
    limits,
    transport,
    tls,
    allowedHosts: values.allowedHosts ?? [],
    etcdPort: values.etcdPort ?? null,
    ...(values.etcdSpace !== undefined && { etcdSpace: values.etcdSpace }),
    audit:
      values.auditLog === undefined ? null : { path: resolve(values.auditLog), writes: values.auditWrites === true },
    allowFaults: options.allowFaults === undefined ? null : resolve(options.allowFaults),
    ui: values.noUi !== true,
    version: productVersion,
  };
  setProcessAuthorization(null); // it was for the cluster that the node joins: from here on it answers for others
  const running = await startNode(settings, {
    runtime,
    logger,
    onServing: (node) => {
      manager.follow(node);
    },
  }).catch((error: unknown) => {
    throw explained(error, data);
  });
  const exit = await Promise.race(ends);
  manager.stopping(drainMs + closeMs);
  logger.log("info", `node ${String(id)} stops`);
  await running.disposeAsync();
  process.exit(exit);
}

/** Null for a node without a certificate. Throws USAGE where the rest is named without it. */
function tlsOf(values: NodeValues): NodeTlsSettings | null {
  const { ca = null, cert = null, key = null, tls: mode = "required", clientCerts = "required" } = values;
  if (cert !== null) return { ca, cert, key, mode, clientCertificates: clientCerts };
  if (ca === null && key === null) return null;
  throw new ProaError("USAGE", "Cannot speak TLS without a certificate of this node", {
    hint: "make one with proa cert node, and name it with --cert",
  });
}

function limitsOf({ electionTimeout, heartbeat, snapshotEntries, snapshotSize, memory }: NodeValues): NodeLimits {
  return {
    ...defaultLimits,
    ...(memory === "small" ? smallMemoryLimits : {}),
    electionTimeoutMs: electionTimeout,
    heartbeatMs: heartbeat,
    snapshotEntries,
    snapshotSizeBytes: snapshotSize,
    trailingEntries: Math.min(defaultLimits.trailingEntries, Math.ceil(snapshotEntries / 10)),
    trailingBytes: Math.min(defaultLimits.trailingBytes, snapshotSize),
  };
}

/** A failed assertion or disk ends the process at once (crash-stop): no later promise of the node could be trusted. */
function crashOnUncaughtError({
  json,
  data,
  marked,
}: {
  readonly json: boolean;
  readonly data: string;
  readonly marked: ReturnType<typeof journalMarks>;
}): void {
  const crash = (error: unknown): void => {
    const { text, exit } = errorReport(explained(error, data), json);
    err(marked(text, "error"));
    process.exit(exit);
  };
  process.on("uncaughtException", crash);
  process.on("unhandledRejection", crash);
}

/** Damaged bytes that get as far as this came from our own disk: those from elsewhere are dropped where they arrive. */
function explained(error: unknown, data: string): unknown {
  if (!(error instanceof CorruptError)) return error;
  return new ProaError("DATA_CORRUPT", `Cannot go on with the data in ${data}: ${error.message}`, {
    hint: "keep the directory for inspection, and replace the node by one with a new id and an empty directory",
    cause: error,
  });
}

/** Resolves at the end of stdin. What is written there is ignored. */
function endOfInput(): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      resolve();
    };
    process.stdin.on("end", end).on("close", end).on("error", end).resume();
  });
}
