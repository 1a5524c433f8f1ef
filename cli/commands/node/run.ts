/** Implements `proa node start`: serves until it is stopped, and exits immediately on a fatal error. */
import { resolve } from "node:path";
import type { NodeValues } from "../../config/node_settings.ts";
import type { Context } from "../../context.ts";
import { setProcessAuthorization } from "../../../src/client/credentials.ts";
import { explainCorruption } from "./corrupt_data.ts";
import { storeJoinedServers, storedJoin, runningCluster } from "./join.ts";
import { errorReport } from "../../output/error_report.ts";
import { err } from "../../output/output.ts";
import { initialMembersOf } from "../../config/initial_members.ts";
import { drainMs } from "../../../src/server/start_node.ts";
import { productVersion } from "../../version.ts";
import { journalPrefixer } from "../../process/journal.ts";
import { serviceManager } from "../../process/service_manager.ts";
import { exitOfSignal, StopSignals } from "../../process/stop_signals.ts";
import { CorruptError, ProaError } from "../../../src/lib/errors.ts";
import type { Logger, LogLevel } from "../../../src/lib/logger.ts";
import { defaultLimits, type Node, type NodeLimits, smallMemoryLimits } from "../../../src/store/groups/mod.ts";
import type { NodeTlsSettings } from "../../../src/net/tls/node_tls.ts";
import type { Disposals } from "../../../src/lib/disposals.ts";
import { startTask } from "../../../src/server/background_task.ts";
import type { ManagedOptions } from "../../../src/server/managed/options.ts";
import { managedMember, provisionAndStart } from "../../../src/server/managed/start.ts";
import { rejectOpenPeerPort } from "../../../src/server/open_peer_port.ts";
import { rootResetTask } from "../../../src/server/root_reset.ts";
import type { NodeSettings } from "../../../src/server/settings.ts";
import { hasIdentity, rejectEtcdDirectory } from "../../../src/storage/mod.ts";
import { saveSettings } from "../../config/saved_settings.ts";
import { type ManagedFlags, managedOptions, warnIfOtherContext } from "./managed.ts";
import { NodeLog } from "./node_log.ts";
import { type Configuration, reloadConfiguration } from "./reload.ts";

/** How long a node may take to close its connections and its log. Milliseconds. */
const closeTimeoutMs = 10_000;

type ResolvedValues = NodeValues & { readonly memoryLimit: number };

/** Options that exist only as flags. */
export interface FlagOnlyOptions extends ManagedFlags {
  readonly allowFaults: string | undefined;
  readonly exitWithParent: boolean;
  readonly variant?: StartVariant;
}

/** The parts of a start by `proa etcd` that the flags of `proa node start` cannot express. */
export interface StartVariant {
  /** Null for stderr. */
  readonly writeLog: ((line: string) => void) | null;
  /** The exit status after a graceful shutdown. */
  readonly stopStatus: number;
  /** The TLS checks to record in `security.json`. */
  readonly protections: readonly string[];
  /** Adapts the hint of an error that ends the running node. */
  explain(error: unknown): unknown;
  /** Adapts a log line that names a flag of `proa node start`. */
  reword(line: string): string;
  adapt(settings: NodeSettings, logger: Logger): NodeSettings;
  beforeListening(node: Node): Promise<void>;
}

/** Runs until SIGTERM, SIGINT or, if requested, the end of stdin; then exits with 143, 130 or 0. */
export async function runNode(
  values: ResolvedValues,
  options: FlagOnlyOptions & { readonly configuration: Configuration },
  context: Context,
): Promise<never> {
  const { runtime, output, env } = context;
  const { data } = values;
  const { variant } = options;
  const marked = journalPrefixer(env);
  crashOnUncaughtError({ json: values.logFormat === "json" || output.mode !== "table", data, marked, variant });
  const signals = new StopSignals().first.then((signal) => variant?.stopStatus ?? exitOfSignal[signal]);
  const ended = Promise.race(options.exitWithParent ? [signals, endOfInput().then(() => 0)] : [signals]);
  const isNew = !hasIdentity(data);
  if (isNew) rejectEtcdDirectory(data);
  let id = isNew ? (options.configuration.atStart.id ?? null) : values.id;
  const write = variant?.writeLog ?? ((line: string, level: LogLevel) => err(marked(line, level)));
  const logger = new NodeLog({ ...values, id }, (line, level) => write(variant?.reword(line) ?? line, level));
  process.on("SIGHUP", () => void reloadConfiguration(options.configuration, logger));
  const manager = await serviceManager(runtime, env, logger);
  const managed = managedOptions(values, options, context, logger);
  const isManaged = managed.init || managed.token !== null || managedMember(data) !== null;
  if (isNew) checkFirstStart(options.configuration.atStart, managed, isManaged);
  if (id === null && !isManaged) logger.log("info", "creating a cluster of one node", { data: resolve(data) });

  const join = isManaged ? null : await joinById(values, managed.timeoutMs, logger);
  setProcessAuthorization(null); // the credentials were only for joining; the node now acts for its clients
  const settings = settingsOf(values, options, join);
  const starting = provisionAndStart(variant?.adapt(settings, logger) ?? settings, managed, {
    runtime,
    logger,
    async beforeListening(node) {
      ({ id } = node);
      logger.configure({ id });
      if (values.insecure !== true) await rejectOpenPeerPort(node);
      saveSettings(values, variant?.protections);
      await variant?.beforeListening(node);
      if (join !== null) storeJoinedServers(data, join, node);
    },
    onServing(node, { context: service, running, reload }) {
      manager.follow(node);
      process.on("SIGHUP", reload);
      running.defer(startTask(rootResetTask(data, logger), service, logger));
      if (options.configuration.atStart.data === undefined && managedMember(data) === null)
        warnIfOtherContext(node.servers[0]?.service ?? "", env, logger);
    },
  }).catch((error: unknown) => {
    throw explainIfCorrupt(error, data);
  });
  // A start can wait indefinitely, for DNS or for the cluster to join. A signal must end that, too.
  const running: Disposals | null = await Promise.race([starting, ended.then(() => null)]);
  const exit = await ended;
  manager.stopping(drainMs + closeTimeoutMs);
  if (running !== null) logger.log("info", `node ${String(id)} stops`);
  await running?.disposeAsync();
  process.exit(exit);
}

/** Rejects flags that mix the two ways to form a cluster. */
function checkFirstStart(given: Configuration["atStart"], { init, join }: ManagedOptions, isManaged: boolean): void {
  const usage = (message: string, hint: string): ProaError => new ProaError("USAGE", message, { hint });
  if (isManaged && (given.id ?? given.servers ?? given.members ?? given.observers) !== undefined)
    throw usage(
      `--id and --servers cannot be combined with ${init ? "--init" : "a join token"}`,
      "the cluster assigns ids; set the address with --advertise",
    );
  if (isManaged && given.tls === "both")
    throw usage("--tls both requires --cert", "a cluster with its own CA always uses TLS");
  if (!isManaged && join.length > 0 && given.id === undefined)
    throw usage(
      "--join requires --token or --id",
      "get a token with proa token create, or an id with proa cluster add",
    );
  if (!isManaged && (given.learner ?? given.tlsSan ?? given.certLifetime) !== undefined)
    throw usage("--learner, --tls-san and --cert-lifetime require --init or a join token", "see docs/start/cluster.md");
}

type JoinedCluster = ReturnType<typeof storedJoin>;

/** The cluster that a node joins under an id from `proa cluster add`. */
async function joinById(values: NodeValues, timeoutMs: number, logger: Logger): Promise<JoinedCluster> {
  const { id, join, clusterKeyFile } = values;
  const data = resolve(values.data);
  if (join === undefined) return storedJoin(data);
  const tls = tlsOf(values);
  if (tls !== null) {
    const [{ secureNode }, { setProcessSecurity }] = await Promise.all([
      import("../../../src/server/secure_node.ts"),
      import("../../../src/client/security.ts"),
    ]);
    setProcessSecurity(secureNode(tls, logger).service.security); // connect with this node's own certificate
  }
  return runningCluster(join, { id, data, clusterKeyFile, timeoutMs }).catch((cause: unknown) => {
    // The server's own hint is for clients: --ca alone does not let a node join.
    if (tls !== null || !(cause instanceof ProaError) || !cause.message.includes("requires TLS")) throw cause;
    const hint =
      "pass this node's certificate with --cert; if the cluster was created with --init, replace --id with --token";
    throw new ProaError(cause.code, "Cannot join the cluster: it requires TLS", { hint, cause });
  });
}

function settingsOf(values: ResolvedValues, options: FlagOnlyOptions, join: JoinedCluster): NodeSettings {
  const { id, data, cluster, mtu = null } = values;
  const { servers, observers } = initialMembersOf(values);
  const [limits, tls] = [limitsOf(values), tlsOf(values)];
  const transport = { kind: values.transport, mtu, clusterKeyFile: values.clusterKeyFile ?? null };
  return {
    id,
    servers,
    observers,
    listen: { replicate: values.listen ?? null, service: values.listenService ?? null },
    join,
    data: resolve(data),
    cluster: join?.cluster ?? cluster,
    limits,
    memoryLimitBytes: values.memoryLimit,
    transport,
    tls,
    allowedHosts: values.allowedHosts ?? [],
    etcdPort: values.etcdPort ?? null,
    etcd: {
      name: values.etcdName,
      clientUrls: values.etcdClientUrls,
      peerUrls: values.etcdPeerUrls,
      requestBytesMax: values.etcdMaxRequestBytes,
      txnOperationsMax: values.etcdMaxTxnOps,
      quotaBytes: values.etcdQuota,
      learnersMax: values.etcdMaxLearners,
      watchProgressMs: values.etcdProgressInterval,
      tokenTtlMs: values.etcdTokenTtl,
    },
    ...(values.etcdSpace !== undefined && { etcdSpace: values.etcdSpace }),
    audit:
      values.auditLog === undefined ? null : { path: resolve(values.auditLog), writes: values.auditWrites === true },
    allowFaults: options.allowFaults === undefined ? null : resolve(options.allowFaults),
    ui: values.noUi !== true,
    version: productVersion,
  };
}

/** Null for a node without a certificate. Throws USAGE if a CA or key is given without one. */
function tlsOf(values: NodeValues): NodeTlsSettings | null {
  const { ca = null, cert = null, key = null, tls: mode = "required", clientCerts = "required" } = values;
  if (cert !== null) return { ca, cert, key, mode, clientCertificates: clientCerts };
  if (ca === null && key === null) return null;
  throw new ProaError("USAGE", "TLS requires a certificate for this node", {
    hint: "issue one with proa cert node, and pass it with --cert",
  });
}

function limitsOf({
  electionTimeout,
  heartbeat,
  snapshotEntries,
  snapshotSize,
  memory,
  noAutoCompaction,
}: NodeValues): NodeLimits {
  return {
    ...defaultLimits,
    autoCompaction: noAutoCompaction !== true,
    ...(memory === "small" ? smallMemoryLimits : {}),
    electionTimeoutMs: electionTimeout,
    heartbeatMs: heartbeat,
    snapshotEntries,
    snapshotSizeBytes: snapshotSize,
    trailingEntries: Math.min(defaultLimits.trailingEntries, Math.ceil(snapshotEntries / 10)),
    trailingBytes: Math.min(defaultLimits.trailingBytes, snapshotSize),
  };
}

/**
 * A failed assertion or disk ends the process at once (crash-stop): the node's later votes and acknowledgements could
 * not be trusted.
 */
function crashOnUncaughtError({
  json,
  data,
  marked,
  variant,
}: {
  readonly json: boolean;
  readonly data: string;
  readonly marked: ReturnType<typeof journalPrefixer>;
  readonly variant: StartVariant | undefined;
}): void {
  const crash = (error: unknown): void => {
    const { text, exit } = errorReport(explainIfCorrupt(variant?.explain(error) ?? error, data), json);
    err(marked(text, "error"));
    process.exit(exit);
  };
  process.on("uncaughtException", crash);
  process.on("unhandledRejection", crash);
}

/** A CorruptError that gets this far came from the node's own disk: corrupt network input is dropped on arrival. */
function explainIfCorrupt(error: unknown, data: string): unknown {
  return error instanceof CorruptError ? explainCorruption(error, data) : error;
}

/** Resolves at the end of stdin. The input is discarded. */
function endOfInput(): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      resolve();
    };
    process.stdin.on("end", end).on("close", end).on("error", end).resume();
  });
}
