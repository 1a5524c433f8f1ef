/** The parts of etcd's Maintenance service that apply to an in-memory store. */
import { createHash } from "node:crypto";
import type { NodeMetrics } from "../../store/groups/mod.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { crc32 } from "../../lib/checksum.ts";
import { openBackup } from "../../service/backup/backup_stream.ts";
import { openSnapshot } from "../../service/cluster/snapshots.ts";
import { paddingAfter, sectorBytes, fillerAfter } from "../../storage/padded_snapshot.ts";
import { tryToCatchUp } from "./catch_up.ts";
import { compactedRevision } from "./commands.ts";
import type { Compactions } from "./compactions.ts";
import { callOf, type EtcdContext, headerOf } from "./context.ts";
import { EtcdError, etcdError, statusOfError } from "./errors.ts";
import {
  DefragmentRequest,
  DefragmentResponse,
  DowngradeRequest,
  DowngradeResponse,
  HashKVRequest,
  HashKVResponse,
  HashRequest,
  HashResponse,
  MoveLeaderRequest,
  MoveLeaderResponse,
  SnapshotRequest,
  SnapshotResponse,
  StatusRequest,
  StatusResponse,
} from "./proto/cluster_messages.ts";
import type { MessageOf } from "./proto/schema.ts";
import { grpcCodes } from "../../net/http2/mod.ts";
import { ensureRoot } from "./permission.ts";
import { RangeReader } from "./ranges.ts";
import { asDiagnostic, type Rpc, type Sink, streaming, type StreamReceiver, unary } from "./rpc.ts";
import { ProaError } from "../../lib/errors.ts";
import { transferLeadership } from "../../service/cluster/leadership.ts";
import { alarmRpc, alarmText, etcdAlarms } from "./alarms.ts";
import { recipientsIn } from "../../service/backup/schedule.ts";
import { encrypt } from "../../service/backup/encryption.ts";

/** The etcd version whose API is implemented. Clients check it before they use newer features. */
export const etcdVersion = "3.6.5";
/** The cluster and storage versions have no patch level. */
export const etcdClusterVersion = "3.6.0";

/** The reported size of an empty store. etcdctl divides by the size. Bytes. */
const sizeMin = 4096;

/** The snapshot pauses while the client has this much unread output. Bytes. */
const unreadBytesMax = 1024 * 1024;

export function maintenanceService(compactions: Compactions): readonly Rpc[] {
  return [
    asDiagnostic(
      unary(
        ["/etcdserverpb.Maintenance/Status", "/v3/maintenance/status"],
        StatusRequest,
        StatusResponse,
        async (_, { context }) => statusOf(context),
      ),
    ),
    alarmRpc,
    // The memory of deleted values is reused at once, and the log releases its pages during compaction.
    unary(
      ["/etcdserverpb.Maintenance/Defragment", "/v3/maintenance/defragment"],
      DefragmentRequest,
      DefragmentResponse,
      async (_, { context }) => {
        await ensureRoot(context);
        return { header: headerOf(context) };
      },
    ),
    unary(
      ["/etcdserverpb.Maintenance/Hash", "/v3/maintenance/hash"],
      HashRequest,
      HashResponse,
      async (_, { context }) => {
        const { revision, ...found } = await hashAt(context, compactions, 0);
        return { header: headerOf(context, revision), hash: found.hash };
      },
    ),
    unary(
      ["/etcdserverpb.Maintenance/HashKV", "/v3/maintenance/hashkv"],
      HashKVRequest,
      HashKVResponse,
      async (request, { context }) => {
        const { revision, ...found } = await hashAt(context, compactions, request.revision);
        return { header: headerOf(context, revision), ...found };
      },
    ),
    unary(
      ["/etcdserverpb.Maintenance/MoveLeader", "/v3/maintenance/transfer-leadership"],
      MoveLeaderRequest,
      MoveLeaderResponse,
      async ({ targetID }, { context }) => {
        await ensureRoot(context);
        await moveLeader(context, Number(targetID));
        return { header: headerOf(context) };
      },
    ),
    unary(
      ["/etcdserverpb.Maintenance/Downgrade", "/v3/maintenance/downgrade"],
      DowngradeRequest,
      DowngradeResponse,
      async () => {
        throw unsupportedError("to downgrade proa, see docs/operating/upgrading.md");
      },
    ),
    streaming(
      ["/etcdserverpb.Maintenance/Snapshot", "/v3/maintenance/snapshot"],
      SnapshotRequest,
      SnapshotResponse,
      ({ context }, sink) => {
        return new SnapshotSender(context, sink);
      },
    ),
  ];
}

function unsupportedError(reason: string): EtcdError {
  return new EtcdError(grpcCodes.unimplemented, `etcdserver: ${reason}`);
}

/** The sizes that etcd reports for its database file. Bytes. */
export function databaseSizes({ memory }: NodeMetrics): { readonly dbSize: number; readonly dbSizeInUse: number } {
  return { dbSize: Math.max(sizeMin, memory.values + memory.history), dbSizeInUse: Math.max(sizeMin, memory.values) };
}

function statusOf(context: EtcdContext): Partial<MessageOf<typeof StatusResponse>> {
  const { node, group: wanted } = context.service;
  const group = node.hosts(wanted) ? wanted : 0;
  const status = node.status(group);
  return {
    header: headerOf(context),
    version: etcdVersion,
    ...databaseSizes(node.metrics(group)),
    dbSizeQuota: (node.spaces.byId(group)?.quotaBytes ?? 0) || context.settings.quotaBytes,
    storageVersion: etcdClusterVersion,
    downgradeInfo: { enabled: false, targetVersion: "" },
    leader: status.leader ?? 0,
    raftIndex: status.commit_index,
    raftAppliedIndex: status.applied_index,
    raftTerm: status.term,
    errors: [...(status.leader === null ? [etcdError("noLeader").message] : []), ...etcdAlarms(node).map(alarmText)],
    isLearner: status.members.learners.includes(node.id),
  };
}

async function moveLeader(context: EtcdContext, target: number): Promise<void> {
  const { node, group } = context.service;
  if (!node.hosts(group)) throw etcdError("notLeader");
  const { members, role } = node.status(group);
  if (role !== "leader") throw etcdError("notLeader");
  if (!members.voters.includes(target)) throw etcdError("badLeaderTransferee");
  if (target === node.id) return;
  try {
    await transferLeadership(callOf(context), target);
  } catch (error) {
    throw error instanceof ProaError && error.code.startsWith("TRANSFER_") ? etcdError("timeout") : error;
  }
}

/** A digest of all keys as they are at a revision on this node: the same on every node. */
async function hashAt(
  context: EtcdContext,
  compactions: Compactions,
  requestedRevision: number,
): Promise<{
  readonly revision: number;
  readonly hash: number;
  readonly compact_revision: number;
  readonly hash_revision: number;
}> {
  const { store } = context;
  const { revision } = headerOf(context);
  const at = requestedRevision <= 0 ? revision : requestedRevision;
  const reader = new RangeReader(store, "stale", at);
  const writer = new ByteWriter(64 * 1024);
  let hash = 0;
  for await (const { items } of reader.pages(
    { start: Uint8Array.of(0), end: null },
    { limit: null, keysOnly: false },
  )) {
    for (const { key, state } of items) {
      writer.reset();
      for (const number of [key.length, state.createRevision, state.modRevision, state.version, state.lease])
        writer.u53(number);
      writer.bytes(key);
      hash = crc32(state.value, crc32(writer.peek(), hash));
    }
  }
  // etcd keeps the response that it computed during a compaction, and reports -1 before the first compaction.
  const compacted =
    compactions.before(context.service.group, requestedRevision) ?? (await compactedRevision(store, "stale"));
  return { revision, hash, hash_revision: at, compact_revision: compacted > 1 ? compacted : -1 };
}

/** Streams the store as a file for `proa snapshot restore`, in the form that etcd's tools expect when saving it. */
class SnapshotSender implements StreamReceiver<unknown> {
  private cancelRequested = false;
  private wake: (() => void) | null = null;

  constructor(
    private readonly context: EtcdContext,
    private readonly sink: Sink<Partial<MessageOf<typeof SnapshotResponse>>>,
  ) {}

  message(): void {
    this.run().catch((error: unknown) => {
      const status = statusOfError(error, this.context.user);
      if (status === null) throw error;
      this.sink.end(status);
    });
  }

  ended(): void {
    // Further messages carry no information.
  }

  drained(): void {
    this.wake?.();
  }

  cancelled(): void {
    this.cancelRequested = true;
    this.wake?.();
  }

  private async run(): Promise<void> {
    await ensureRoot(this.context); // a snapshot contains all password digests
    const { node, group, space } = this.context.service;
    if (!node.hosts(group))
      throw new EtcdError(grpcCodes.unavailable, `etcdserver: this node does not host the space ${space}`);
    // As in etcd, a snapshot is the state that this member has applied, and needs no quorum.
    if (node.view(group).revision < this.context.store.acknowledged.revision) await tryToCatchUp(callOf(this.context));
    const snapshot = await (group === 0 ? openBackup : openSnapshot)(callOf(this.context), "stale");
    const hash = createHash("sha256");
    let sentBytes = 0;
    const send = (blob: Uint8Array, remaining_bytes: number): void => {
      hash.update(blob);
      sentBytes += blob.length;
      this.sink.send({ header: headerOf(this.context), blob, remaining_bytes, version: etcdClusterVersion });
    };
    const stream = (await encryptedForEtcd(snapshot.stream(), recipientsIn(node.records))).getReader();
    for (let next = await stream.read(); !next.done; next = await stream.read()) {
      send(next.value, 1); // the total size is unknown
      while (this.sink.unreadBytes > unreadBytesMax && !this.isCancelled) await this.waitForDrain();
      if (this.isCancelled) return stream.cancel();
    }
    const isPadded = sentBytes % sectorBytes === 32; // an encrypted backup, or one of several spaces, already ends as etcdctl expects
    if (!isPadded) send(paddingAfter(sentBytes), 1);
    const blob = isPadded ? new Uint8Array(0) : hash.digest();
    this.sink.send({ header: headerOf(this.context), blob, remaining_bytes: 0, version: etcdClusterVersion });
    this.sink.end();
  }

  private get isCancelled(): boolean {
    return this.cancelRequested;
  }

  private waitForDrain(): Promise<void> {
    return new Promise((resolve) => (this.wake = resolve));
  }
}

/** Nothing may follow an encrypted file, so its contents are filled up to the length that etcdctl expects. */
async function encryptedForEtcd(
  plain: ReadableStream<Uint8Array>,
  recipients: readonly string[],
): Promise<ReadableStream<Uint8Array>> {
  if (recipients.length === 0) return plain;
  let plainBytes = 0;
  const filling = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, controller) {
      plainBytes += chunk.length;
      controller.enqueue(chunk);
    },
    flush: async (controller): Promise<void> => controller.enqueue(fillerAfter(plainBytes, (await encrypted).size)),
  });
  const encrypted = encrypt(plain.pipeThrough(filling), recipients);
  return encrypted;
}
