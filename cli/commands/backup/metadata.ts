/** The metadata of a saved snapshot, with the field names of the JSON output. */
import type { SavedSnapshot } from "../../../src/storage/mod.ts";

export function snapshotInfo({ facts, bytes }: Pick<SavedSnapshot, "facts" | "bytes">) {
  const { cluster, clusterId, nodeId, index, term, revision, keys, savedAt, version } = facts;
  return {
    cluster,
    cluster_id: clusterId,
    node_id: nodeId,
    index,
    term,
    revision,
    keys,
    /** The size of the store's data, excluding the framing of the file. */
    bytes,
    saved_at: savedAt,
    version,
    // The revision of a replica of `proa/raft` is the sequence number of its last command.
    ...(facts.isReplica && { replica: true }),
  };
}

export function sizeText({ revision, keys, bytes, replica }: ReturnType<typeof snapshotInfo>): string {
  return `${replica ? `${revision} commands` : `revision ${revision}, ${keys} keys`}, ${bytes} bytes`;
}
