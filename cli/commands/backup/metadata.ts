/** The metadata of a saved snapshot, with the field names of the JSON output. */
import type { SavedSnapshot } from "../../../src/storage/mod.ts";

export interface SnapshotInfo {
  readonly cluster: string;
  readonly cluster_id: string;
  readonly node_id: number;
  readonly index: number;
  readonly term: number;
  readonly revision: number;
  readonly keys: number;
  /** The size of the store's data, excluding the framing of the file. */
  readonly bytes: number;
  readonly saved_at: string;
  readonly version: string;
  /** Set for a replica of `proa/raft`, whose revision is the sequence number of its last command. */
  readonly replica?: true;
}

export function snapshotInfo({ facts, bytes }: SavedSnapshot): SnapshotInfo {
  const { cluster, clusterId, nodeId, index, term, revision, keys, savedAt, version } = facts;
  return {
    cluster,
    cluster_id: clusterId,
    node_id: nodeId,
    index,
    term,
    revision,
    keys,
    bytes,
    saved_at: savedAt,
    version,
    ...(facts.isReplica && { replica: true }),
  };
}

export function sizeText({ revision, keys, bytes, replica }: SnapshotInfo): string {
  return `${replica ? `${revision} commands` : `revision ${revision}, ${keys} keys`}, ${bytes} bytes`;
}
