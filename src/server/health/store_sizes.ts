/** Estimates what the stores of a node take in memory and on disk. All sizes are in bytes. */
import type { Node } from "../../store/groups/mod.ts";
import type { StoreMemory } from "../../store/mod.ts";

export const mebibyte = 1024 * 1024;
/** What a key costs beyond its name and value: in memory, and in a snapshot. */
const keyMemoryBytes = 160;
const keySnapshotBytes = 48;
/** What refers to a value on disk, in memory or in a checkpoint. */
const referenceBytes = 20;
/** An open snapshot reads values ahead, and buffers what it has encoded. */
const viewBufferBytes = 3 * mebibyte;

export function totalOf(
  node: Pick<Node, "hostedGroups" | "storeOf">,
  bytesOf: (memory: StoreMemory) => number,
  groups = node.hostedGroups,
): number {
  return groups.reduce((sum, group) => sum + bytesOf(node.storeOf(group).memory), 0);
}

/** The memory that the cache cannot give back. */
export function pinnedBytes({ pinnedData, pinnedHistory, keyCount, largeCount }: StoreMemory): number {
  return pinnedData + pinnedHistory + keyMemoryBytes * keyCount + referenceBytes * largeCount;
}

export function snapshotBytes(memory: StoreMemory): number {
  return memory.viewed + memory.viewCount * Math.min(viewBufferBytes, imageBytes(memory));
}

/** The size of the snapshot that a leader sends. */
export function imageBytes({ data, history, keyCount }: StoreMemory): number {
  return data + history + keySnapshotBytes * keyCount;
}

/** The size of a local snapshot. Below feature level 7 it is the whole image. */
export function checkpointBytes(memory: StoreMemory): number {
  return imageBytes(memory) - memory.evictable + referenceBytes * memory.largeCount;
}

export function checkpointCost(memory: StoreMemory): number {
  return checkpointBytes(memory) + memory.dirty;
}

/** The same without the history. */
export function liveCheckpointCost(memory: StoreMemory): number {
  return checkpointCost(memory) - memory.pinnedHistory;
}
