/** Streams a backup of the whole cluster from one node, which fetches the spaces that it does not host from their hosts. */
import { snapshotChunks } from "../../client/backup_download.ts";
import { ProaError } from "../../lib/errors.ts";
import { BackupEncoder, type MissingSpace } from "../../storage/mod.ts";
import { defaultSpace, type Space } from "../../wire/mod.ts";
import { type Call, newestRevision, remainingMs, streamGuard } from "../call.ts";
import { openSnapshot } from "../cluster/snapshots.ts";
import { nodeTimeoutMs } from "../limits.ts";
import { mark } from "../../lib/simulation.ts";
import { requestOf } from "../../api/build_request.ts";
import { spend, weightOf } from "../slices.ts";

/** Above the size of the chunks that this node encodes. Bytes. */
const chunkBytesMax = 320 * 1024;

type Consistency = "linearizable" | "stale";
type Chunk = Uint8Array<ArrayBuffer>;

/** The caller either closes it or reads its stream to the end. */
export interface BackupStream {
  readonly fileName: string;
  /** The log index at which `default` is saved. */
  readonly index: number;
  /** The spaces that are known to be missing so far. Final once the stream has ended. */
  readonly missing: readonly MissingSpace[];
  stream(): ReadableStream<Chunk>;
  close(): void;
}

/** `call` addresses `default`. Rejects if that space is unavailable; any other space is reported as missing. */
export async function openBackup(call: Call, consistency: Consistency): Promise<BackupStream> {
  const { node, clock } = call.context;
  const timeoutMs = remainingMs(call);
  const main = await openSnapshot(call, consistency);
  const { list } = node.spaces;
  const { fileName, index } = main;
  if (list.length === 0)
    return { fileName, index, missing: [], stream: () => main.stream(), close: () => main.close() };

  const inSpace = ({ name: space, id: group }: Space, withinMs: number): Call => ({
    ...call,
    context: { ...call.context, space, group },
    deadline: clock.now() + withinMs,
    forwardedTo: undefined,
  });
  // Probing all spaces at once costs one timeout however many are down, and lets the response headers name them.
  const failures = new Map<Space, MissingSpace>();
  const probe = (space: Space): Promise<unknown> =>
    newestRevision(inSpace(space, nodeTimeoutMs(remainingMs(call)))).catch((error: unknown) =>
      failures.set(space, toMissingSpace(space, error)),
    );
  if (consistency === "linearizable") await Promise.all(list.map(probe));

  const encoder = new BackupEncoder();
  for (const missing of failures.values()) encoder.skipSpace(missing);
  async function* chunks(first: ReadableStream<Chunk>): AsyncGenerator<Chunk> {
    yield* copy(first, encoder, call);
    encoder.endSpace(defaultSpace);
    for (const space of list.filter((one) => !failures.has(one))) {
      try {
        yield* copy(await openSpace(inSpace(space, timeoutMs), consistency), encoder, call);
        encoder.endSpace(space.name);
      } catch (error) {
        // A client such as etcdctl would not notice that the space is missing.
        if (call.context.router.isStopping || (error instanceof ProaError && error.code === "DATA_CORRUPT"))
          throw error;
        encoder.skipSpace(toMissingSpace(space, error));
      }
    }
    yield encoder.finish();
  }
  return {
    fileName,
    index,
    missing: encoder.missing,
    stream: () => streamOf(chunks(main.stream()), streamGuard(call, "root"), () => main.close()),
    close: () => main.close(),
  };
}

/** Throws if a space has gone missing during the transfer, after a file name or a header announced `announced` missing spaces. */
export function rejectNewlyMissing({ missing }: BackupStream, announced: number): void {
  const lost = missing[announced];
  if (lost !== undefined) throw new ProaError("UNREACHABLE", `Cannot save the space ${lost.space}: ${lost.reason}`);
}

async function openSpace(call: Call, consistency: Consistency): Promise<ReadableStream<Uint8Array>> {
  const { context, caller, deadline, forwardedTo } = call;
  const { node, router, group } = context;
  if (node.hosts(group)) return (await openSnapshot(call, consistency)).stream();
  mark("backup: space fetched from its host");
  const request = requestOf("GET /v1/snapshot", { query: { consistency, encryption: "none" } });
  const { body, error } = await router.forward({
    ...request,
    action: "save a snapshot",
    group,
    caller,
    deadline,
    forwardedTo,
  });
  if (error !== null) throw error;
  return body instanceof Uint8Array ? new Blob([body]).stream() : body;
}

/** Yields one saved snapshot. Throws a {@link ProaError} if it stalls, is cut off or does not match its digest. */
async function* copy(
  source: ReadableStream<Uint8Array>,
  encoder: BackupEncoder,
  { context: { clock, limits } }: Call,
): AsyncGenerator<Chunk> {
  const transfer = { from: "the host of the space", clock, idleTimeoutMs: limits.backupStallMsMax };
  for await (const bytes of snapshotChunks(source, transfer)) {
    // Another host's stream delivers all that has arrived at once. The consumer may free a whole chunk, which empties it.
    for (let at = 0, { length } = bytes; at < length; at += chunkBytesMax) {
      const chunk = bytes.subarray(at, at + chunkBytesMax) as Chunk; // no stream of a node uses shared memory
      await spend(weightOf(chunk));
      encoder.update(chunk);
      yield chunk;
    }
  }
}

function toMissingSpace({ name }: Space, error: unknown): MissingSpace {
  if (!(error instanceof ProaError)) throw error;
  mark("backup: space missing");
  return { space: name, reason: error.message };
}

function streamOf(
  chunks: AsyncGenerator<Chunk>,
  guard: () => ProaError | null,
  close: () => void,
): ReadableStream<Chunk> {
  const cancel = async (): Promise<void> => {
    await chunks.return(undefined);
    close();
  };
  return new ReadableStream(
    {
      async pull(controller) {
        const next = await chunks.next();
        const denial = guard();
        if (denial !== null) {
          controller.error(denial);
          await cancel();
        } else if (next.done === true) controller.close();
        else controller.enqueue(next.value);
      },
      cancel,
    },
    { highWaterMark: 0 },
  );
}
