/** Compacts the history on request. Only the leader knows whether a revision exists yet. */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import { readHistoryAnswer, readResult, writeCompact, writeHistory, levelOf } from "../../wire/mod.ts";
import { type Call, submit, submitHere } from "../call.ts";
import { operation, requireLeader } from "../operation.ts";
import { groupZero } from "../group.ts";

/** Discards the versions before a revision. Rejects with FUTURE_REVISION or COMPACTED. */
export const compactHistory = operation<number, { readonly revision: number; readonly compacted_revision: number }>({
  action: "compact",
  need: "root",
  audit: (revision) => ({ event: "compact", revision }),
  forward: (revision) => ({ path: "/v1/compact", body: { revision } }),
  async run(call, wanted) {
    requireLeader(call);
    return { revision: await compact(call, wanted), compacted_revision: wanted };
  },
});

/** Returns the store's revision. Throws FUTURE_REVISION, or COMPACTED if the revision is already compacted. */
async function compact(call: Call, wanted: number): Promise<number> {
  const { revision, compactedRevision } = await bounds(call);
  if (wanted > revision)
    throw new ProaError(
      "FUTURE_REVISION",
      `Cannot compact at revision ${wanted}: the store is at revision ${revision}`,
    );
  if (wanted <= compactedRevision)
    throw new ProaError("COMPACTED", `Cannot compact at revision ${wanted}: it is already compacted`, {
      revision: compactedRevision,
    });
  const writer = new ByteWriter(16);
  writeCompact(writer, wanted, { retain: call.context.node.view(groupZero).level >= levelOf.etcd });
  await submitHere(call, writer.peek(), readResult);
  return revision;
}

/** Read locally. This node is the leader, so it has applied every write that it acknowledged. */
async function bounds(call: Call): Promise<{ readonly revision: number; readonly compactedRevision: number }> {
  const writer = new ByteWriter(32);
  writeHistory(writer, { key: Uint8Array.of(0), below: null, limit: 1 });
  return submit(call, { kind: "read", consistency: "stale", count: 1, body: writer.peek() }, (answer) => {
    const { revision, compactedRevision } = readHistoryAnswer(answer);
    return { revision, compactedRevision };
  });
}
