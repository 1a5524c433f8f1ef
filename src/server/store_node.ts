/** Runs the key-value store on the startup sequence. */
import { randomBytes, randomInt } from "node:crypto";
import { join } from "node:path";
import type { Node, NodeConfig, NodeService } from "../store/groups/mod.ts";
import type { NodeEnvironment, NodeSettings, StartOptions } from "./settings.ts";
import { type AttachedApplication, type NodeParts, type Ports, StartAgain, startServer } from "./startup.ts";
import { ManagedNode } from "./managed/managed_node.ts";
import { systemClock, timeOfDay } from "../runtime/system_clock.ts";
import { seededRandom } from "../lib/random.ts";
import { Store, ValueCache } from "../store/mod.ts";
import { assembleNode, type Assembly } from "./assemble_node.ts";
import { etcdAddressOf } from "./addresses.ts";
import {
  defaultSegmentLimits,
  DiskSpace,
  encodeIdentity,
  lockOutEtcd,
  pageSizes,
  readQuarantine,
  SegmentedLog,
  SegmentFiles,
  systemFolder,
  segmentsDirectory,
  SegmentStore,
  snapshotsDirectory,
  writeQuarantine,
  unprovenReadsIn,
} from "../storage/mod.ts";
import { checkClientFiles, openClientPorts } from "./client_ports.ts";
import { removeNodeFile, writeNodeFile } from "../host/node_file.ts";
import { scrubScheduleOf } from "./scrub_file.ts";
import { rootResetTask } from "./root_reset.ts";
import type { Logger } from "../lib/logger.ts";
import { allKinds, type NodeEvent, textOf } from "../events/mod.ts";
import { addressesOf, formatHostPort } from "../api/server_list.ts";
import { localAddressOf } from "../api/listen_address.ts";
import { memoryLimit } from "../runtime/memory_limit.ts";
import { threadPoolSize } from "../runtime/thread_pool.ts";
import { ProaError } from "../lib/errors.ts";
import { pause, sleep } from "../lib/async/sleep.ts";
import { RememberedFiles } from "./checks/remembered_files.ts";
import { throwUncaught } from "../net/http/failure_boundary.ts";
import { mentionsUsers, readCommitted, storeRules } from "./checks/store_rules.ts";
import { authorityIn } from "../service/join/join_records.ts";
import type { FileReport } from "../runtime/host_statistics.ts";
import { suspendSlices } from "../service/slices.ts";
import type { Runtime } from "../runtime/runtime.ts";

export interface StoreNode {
  readonly node: Node;
  /** Reads the certificates again and reopens the audit log. */
  readonly reload: () => void;
}

/** See {@link startServer}. Stopping the node responds to the requests that wait. */
export async function startStoreNode(
  options: StartOptions,
  environment: NodeEnvironment,
): ReturnType<typeof startServer<StoreNode>> {
  const managed = new ManagedNode(environment);
  let mayHaveLostPki = false;
  try {
    return await startServer(options, environment, {
      pageBytes: pageSizes.small, // large payloads go to segments
      provision: (settings) => managed.provision(settings),
      rules: storeRules,
      async check(settings, planned) {
        await managed.check(settings, planned);
        const { log, isOpen } = planned;
        const isPlain = settings.tls === null && settings.insecure !== true;
        const mayExposeUsers = isOpen && settings.insecure !== true && settings.managed?.init !== true;
        const mayHaveUsers = (isPlain || mayExposeUsers) && log !== null && mentionsUsers(log);
        mayHaveLostPki = isPlain && mayHaveUsers;
        if (mayExposeUsers && mayHaveUsers && readCommitted(log, hasUsersWithoutCa) === true)
          throw openPeerPortError(settings.id);
        await checkClientFiles(settings, environment.logger);
      },
      hasUsers: true,
      hasOwnCa: (settings, planned) => managed.hasOwnCa(settings, planned),
      prepare: () => managed.renewCertificates(options.data),
      get certificatePolicy() {
        return managed.certificatePolicy;
      },
      attach: (settings, parts) => attachStore(settings, parts, { managed, mayHaveLostPki }, environment),
    });
  } catch (error) {
    if (!(error instanceof StartAgain)) throw error;
    return startStoreNode(options, environment);
  }
}

async function attachStore(
  settings: NodeSettings,
  { identity, config, storage, withNotes, snapshots, transport: network, secure, running }: NodeParts,
  { managed, mayHaveLostPki }: { readonly managed: ManagedNode; readonly mayHaveLostPki: boolean },
  environment: NodeEnvironment,
): Promise<AttachedApplication<StoreNode>> {
  const { id, data, allowFaults: directory } = settings;
  const { logger, runtime } = environment;
  const faultInjection =
    directory === undefined
      ? null
      : (await import("./fault_injection.ts")).withFaultInjection(network, {
          self: id,
          directory,
          kind: settings.transport,
          logger,
          program: runtime.self,
        });
  const transport = faultInjection?.transport ?? network;
  const nodeConfig: Writable<NodeConfig> = { ...config, limits: settings.limits };
  const files = new SegmentFiles(systemFolder(join(data, segmentsDirectory), threadPoolSize(runtime)), storage);
  running.defer(() => files.close());
  const segments = new SegmentStore(files, { ...defaultSegmentLimits, segmentBytes: segmentBytesFor(settings) });
  const cache = new ValueCache();
  const known = new RememberedFiles(data, managed);
  running.defer(known.close);
  const smallFiles = {
    directory: data,
    known,
    storage,
    logger,
    renewCertificates: () => managed.renewCertificates(data),
  };
  const loadSmallFiles = () => import("./checks/small_files.ts");
  const nodePorts: Assembly["ports"] = {
    storage: withNotes(new SegmentedLog(storage, segments)),
    snapshots,
    transport,
    logger,
    timeOfDay,
    clock: systemClock,
    random: seededRandom(randomBytes(4).readUInt32BE()),
    scrubSchedule: scrubScheduleOf(data, identity.directoryNumber),
    directory: {
      trialRead: storage.files.probe(),
      unprovenReads: () =>
        ["", segmentsDirectory, snapshotsDirectory].reduce((sum, name) => sum + unprovenReadsIn(join(data, name)), 0),
      scrubSmallFiles: (done) =>
        void loadSmallFiles()
          .then(({ scrubSmallFiles }) => scrubSmallFiles(smallFiles))
          .then(done)
          .catch(throwUncaught),
    },
    newMachine: (group) => new Store(randomBytes(4).readInt32BE(), { segments: segments.of(group), cache }),
  };
  const health: Assembly["health"] = {
    process: randomInt(2 ** 47),
    disk: new DiskSpace(data),
    cache,
    shrinkLog: (copyBytesMax) => storage.shrink(copyBytesMax),
    readMemoryLimit: () => (settings.isMemoryLimitDetected === true ? memoryLimit() : settings.memoryLimitBytes),
    collectGarbage: () => collectAndIdle(runtime),
    ...(runtime.discardCode && { discardCode: throttledDiscard(runtime) }),
    retention: settings.etcdMember?.retention,
    residentBytes: () => process.memoryUsage.rss(),
    quarantine: readQuarantine(data, id),
    saveQuarantine: (quarantine) => writeQuarantine(data, quarantine),
  };
  const assembled = assembleNode({ config: nodeConfig, ports: nodePorts, health, exit: throwUncaught }, running);
  const { node, member } = assembled;
  if (logger.wantsDebug === true) logEvents(node, logger);
  faultInjection?.listen((links) => node.emit({ kind: "faults-set", facts: { links } }));
  return {
    member,
    async beforeListening(self, isAlone) {
      nodeConfig.etcd = etcdAddressOf(self, settings);
      if (mayHaveLostPki) await waitForReplay(node); // the CA may be in the log, and in no snapshot yet
      await managed.beforeListening(node, settings, secure, isAlone);
      if (settings.insecure !== true) await rejectOpenPeerPort(node, running);
      if (settings.etcdMember !== undefined) lockOutEtcd(data);
    },
    async listen(ports) {
      const checkFiles = async (): Promise<FileReport> => {
        const { checkRunningDirectory } = await import("./checks/running_files.ts");
        const owner = encodeIdentity(identity);
        return checkRunningDirectory({ directory: data, owner, node, storage, snapshots, segments, known });
      };
      const parts = { ...ports, assembled, secure, faultInjection, running, checkFiles };
      const listening = await openClientPorts(settings, parts, environment);
      const { context } = listening.service;
      faultInjection?.control.reload(); // apply faults that were set before the port was open
      const onServing = (): StoreNode => {
        listening.onServing();
        publish(settings, ports, logger);
        managed.restoreFilesWith(async () => (await loadSmallFiles()).restoreSmallFiles(smallFiles));
        running.defer(() => removeNodeFile(data));
        listening.serve(() => [
          rootResetTask(data, logger),
          ...managed.onServing(node, settings, { secure, running }, context),
        ]);
        const reload = (): void => {
          secure?.tls.credentials.reload();
          context.access.audit?.reopen();
        };
        return { node, reload };
      };
      return { peers: context.router.http, onServing };
    },
  };
}

/** A segment is deleted only as a whole, so it is small compared with the log between two snapshots. */
function segmentBytesFor({ limits }: NodeSettings): number {
  return Math.min(defaultSegmentLimits.segmentBytes, Math.max(256 * 1024, limits.snapshotSizeBytes / 4));
}

type Writable<T> = { -readonly [K in keyof T]: T[K] };

/** Writes the node's events to its log. */
function logEvents({ events }: Node, logger: Logger): void {
  const log = (event: NodeEvent): void => logger.log("debug", textOf(event), { kind: event.kind });
  for (const event of events.read({ after: 0, wanted: new Set(allKinds), max: Infinity }).events) log(event);
  events.onEvent(log);
}

/** Announces that the node serves, in the node file for other commands and in the log. */
function publish({ data, tls }: NodeSettings, { self, bound, sharedPort }: Ports, logger: Logger): void {
  const { id, replicate, service } = addressesOf(self);
  const port = sharedPort === null || sharedPort.servicePort === "required" ? "service" : "replicate";
  const localService = formatHostPort(localAddressOf(bound[port]));
  const startedAt = new Date().toISOString();
  writeNodeFile(data, {
    pid: process.pid,
    id,
    service,
    replicate,
    startedAt,
    ...(localService !== service && { localService }),
  });
  logger.log(
    "info",
    `node ${id} serving ${tls === null ? "http" : "https"}://${formatHostPort(self[port])} (peer ${replicate}, data ${data})`,
  );
  const addresses = { replicate: formatHostPort(bound.replicate), service: formatHostPort(bound[port]) };
  if (addresses.replicate !== replicate || addresses.service !== formatHostPort(self[port]))
    logger.log("info", `node ${id} listens at other addresses`, addresses);
}

/** A node that cannot apply its log, for example after a downgrade, must still open its ports to report that. */
const replayTimeoutMs = 10_000;

function isReplaying(node: NodeService): boolean {
  return node.view(0).appliedIndex < node.status(0).commit_index;
}

async function waitForReplay(node: NodeService): Promise<void> {
  const deadline = performance.now() + replayTimeoutMs;
  while (isReplaying(node) && performance.now() < deadline) await sleep(10);
}

/**
 * Throws USAGE if the local log enables users, which anyone could bypass through an open peer port. Call it before the
 * port opens. A node that learns of users later, such as a joining node, ends with the same error as an uncaught exception.
 */
async function rejectOpenPeerPort(node: NodeService, running: AsyncDisposableStack): Promise<void> {
  if (!node.status(0).accepts_strangers) return;
  const check = (): void => {
    if (node.rules(0).enabled) throw openPeerPortError(node.id);
  };
  await waitForReplay(node);
  check();
  const timer = setInterval(() => {
    if (node.view(0).ready && !isReplaying(node)) check();
  }, 1000);
  running.defer(() => clearInterval(timer));
}

/** A node whose data has a CA, as after a restore, secures its port with that CA. */
function hasUsersWithoutCa({ rules, records }: Store): boolean {
  return rules.enabled && authorityIn(records) === null;
}

function openPeerPortError(id: number): ProaError {
  return new ProaError("USAGE", `The cluster has users, but the peer port of node ${id} accepts any sender`, {
    reason: "open_peer_port",
    hint: "protect the port with --cluster-key-file or --cert, or accept the risk with --insecure",
  });
}

/** The allocator returns the free parts of its pages only while the event loop is idle. Milliseconds. */
const idleMs = 20;

function collectAndIdle(runtime: Pick<Runtime, "collectGarbage">): void {
  runtime.collectGarbage();
  suspendSlices(pause(systemClock, idleMs));
}

/** Hot code is compiled again at once, so discarding it more often would only slow the node down. Milliseconds. */
const discardIntervalMs = 20_000;

function throttledDiscard(runtime: Pick<Runtime, "discardCode">): () => boolean {
  let discardedAt = -Infinity;
  return () => {
    if (systemClock.now() < discardedAt + discardIntervalMs) return false;
    discardedAt = systemClock.now();
    runtime.discardCode?.();
    return true;
  };
}
