/** Reads who has last written a key, and whether that write was part of a deployment. */
import { ProaError } from "../lib/errors.ts";
import { compareBytes, isPrefixOf, successor } from "../lib/bytes/key_order.ts";
import { displayKey } from "../lib/text/key_text.ts";
import { type LastWrite, readLastWriteResponse, type StoredDeployment, writeLastWriteQuery } from "../wire/mod.ts";
import { ownerOf } from "./apply/owners.ts";
import type { CallOptions, OperationRunner, ReadOptions } from "./calls.ts";
import { type DeployedPrefix, numberAt, numbered } from "./keys/deployments.ts";
import { getOperation } from "./keys/operations.ts";
import { readDeployments } from "./keys/types.ts";
import type { Operation } from "./operation.ts";

export type LastWriteOptions = CallOptions & Pick<ReadOptions, "revision">;

/** The keys without a lease that a prefix has at `revision`. */
interface StoredKeys {
  readonly revision: number;
  readonly keys: readonly { readonly key: Uint8Array; readonly modRevision: number }[];
}

const concurrentQueriesMax = 1024;
/** The usual size of a response. Bytes. */
const responseBytes = 256;
/** The most writes outside of deployments that can cancel each other out. Each costs a round trip. */
const undoneWritesMax = 64;

/**
 * The items whose keys were last written outside of a deployment, and differ from what the last deployment left. A deployment
 * that is newer than the delete of one of its own keys has left that key missing, because it would otherwise have added the key.
 * `prefix` is the prefix that would change the keys. Default: the owner of each key, or else its innermost former owner.
 */
export function withHotfix<Item extends { readonly key: Uint8Array }>(
  store: OperationRunner,
  items: readonly Item[],
  { prefix, ...options }: LastWriteOptions & { readonly prefix?: Uint8Array | undefined },
): Promise<readonly { readonly item: Item; readonly write: LastWrite }[]> {
  return withHandMadeWrite(store, items, options, async (write, key, prefixes) => {
    const own =
      prefixes.find((one) => one.prefix.length === prefix?.length) ??
      ownerOf(prefixes, key, options.revision) ??
      prefixes.at(-1);
    const deployed = (own && numbered(own, numberAt(own, options.revision))?.revision) ?? 0;
    if (write.isDelete && deployed > write.modRevision && ownerOf(prefixes, key, deployed) === own) return false;
    const inner = prefixes.filter((one) => one.prefix.length > ((prefix ?? own?.prefix)?.length ?? Infinity));
    const isRemoval = (one: LastWrite): boolean => inner.some((removed) => isDeletedWith(removed, one));
    if (isRemoval(write)) return false;
    // The last deployment that has written the key is then no longer in effect.
    const endsDeployment = (one: DeployedPrefix): boolean =>
      numberAt(one, write.modRevision) !== numberAt(one, write.modRevision - 1);
    if (rollbackAt(prefixes, write) !== undefined && prefixes.some(endsDeployment)) return true;
    return !(await isUndone(store, { key, write, prefixes, isRemoval }, options));
  });
}

/** Whether `write` has deleted a key of a prefix that was then deleted as a whole. An outer prefix finds such a key missing. */
function isDeletedWith({ ownership, deployments }: DeployedPrefix, { isDelete, modRevision }: LastWrite): boolean {
  const end = ownership.find(({ from, to }) => from <= modRevision && modRevision <= (to ?? 0))?.to;
  return isDelete && end !== undefined && !deployments.some((one) => one.isRollback && one.revision === end);
}

/** The items whose keys were last written by a rollback that was no part of a deployment. */
export function withRollback<Item extends { readonly key: Uint8Array }>(
  store: OperationRunner,
  items: readonly Item[],
  options: LastWriteOptions,
): Promise<readonly { readonly item: Item; readonly write: LastWrite }[]> {
  return withHandMadeWrite(store, items, options, (write, _, prefixes) => rollbackAt(prefixes, write)?.undoneTo === 0);
}

/**
 * The items whose last write is no deployment, and satisfies `isWanted`, which gets the deployed prefixes of the key. An undo
 * stands for the write that it has restored, as long as that can be read.
 */
async function withHandMadeWrite<Item extends { readonly key: Uint8Array }>(
  store: OperationRunner,
  items: readonly Item[],
  options: LastWriteOptions,
  isWanted: (write: LastWrite, key: Uint8Array, prefixes: readonly DeployedPrefix[]) => boolean | Promise<boolean>,
): Promise<readonly { readonly item: Item; readonly write: LastWrite }[]> {
  const undeployed = await withLastWrite(store, items, options, isUndeployed);
  const all = await deploymentsAround(
    store,
    undeployed.map(({ item }) => item),
    options,
  );
  return inBatches(undeployed, async ({ item, write: last }) => {
    const prefixes = all.filter((one) => isPrefixOf(one.prefix, item.key));
    let write = last;
    for (
      let revision = rollbackAt(prefixes, write)?.undoneTo;
      revision;
      revision = rollbackAt(prefixes, write)?.undoneTo
    ) {
      const restored = await lastWriteOf(store, item.key, { ...options, revision }).catch(nullIfCompacted);
      if (restored === null || restored.modRevision >= write.modRevision) break;
      if (!isUndeployed(restored)) return null;
      write = restored;
    }
    return (await isWanted(write, item.key, prefixes)) ? { item, write } : null;
  });
}

function rollbackAt(prefixes: readonly DeployedPrefix[], { modRevision }: LastWrite): StoredDeployment | undefined {
  return prefixes.flatMap(({ deployments }) =>
    deployments.filter((one) => one.isRollback && one.revision === modRevision),
  )[0];
}

export function nullIfCompacted(error: unknown): null {
  if (!(error instanceof ProaError) || error.code !== "COMPACTED") throw error;
  return null;
}

async function deploymentsAround(
  store: OperationRunner,
  items: readonly { readonly key: Uint8Array }[],
  { revision: _, ...options }: LastWriteOptions,
): Promise<readonly DeployedPrefix[]> {
  const keys = items.map(({ key }) => key).sort(compareBytes);
  const [start, last] = [keys[0], keys.at(-1)];
  return start === undefined || last === undefined
    ? []
    : readDeployments(store, { start, end: successor(last) }, options);
}

/** Those revisions of the keys that are deployments. */
export async function deployedRevisions(
  store: OperationRunner,
  { revision, keys }: StoredKeys,
  options: CallOptions,
): Promise<ReadonlySet<number>> {
  // The mark belongs to a revision, so one key stands for all keys that were written with it.
  const samples = [...new Map(keys.map((one) => [one.modRevision, one])).values()];
  const isDeployment = ({ annotation }: LastWrite): boolean => annotation?.isDeployment === true;
  const found = await withLastWrite(store, samples, { ...options, revision }, isDeployment);
  return new Set(found.map(({ item }) => item.modRevision));
}

/** The items whose last write satisfies `isWanted`. */
export function withLastWrite<Item extends { readonly key: Uint8Array }>(
  store: OperationRunner,
  items: readonly Item[],
  options: LastWriteOptions,
  isWanted: (write: LastWrite, key: Uint8Array) => boolean | Promise<boolean>,
): Promise<readonly { readonly item: Item; readonly write: LastWrite }[]> {
  return inBatches(items, async (item) => {
    const write = await lastWriteOf(store, item.key, options);
    return (await isWanted(write, item.key)) ? { item, write } : null;
  });
}

/** The results that are not null. */
export async function inBatches<Item, Result>(
  items: readonly Item[],
  read: (item: Item) => Promise<Result | null>,
): Promise<readonly Result[]> {
  const found: Result[] = [];
  // The first key goes alone, because a rejected batch is repeated key by key.
  for (let start = 0, end = 1; start < items.length; start = end, end += concurrentQueriesMax) {
    for (const one of await Promise.all(items.slice(start, end).map(read))) if (one !== null) found.push(one);
  }
  return found;
}

/** A key with a lease was never part of a deployment, so neither its expiry nor its delete counts. */
function isUndeployed({ modRevision, lease, annotation }: LastWrite): boolean {
  return modRevision !== 0 && lease === 0 && annotation?.isDeployment !== true;
}

/**
 * Whether `write` has left its key as the last deployment did. A key that no deployment has written was left missing.
 * False if the history no longer reaches back to that deployment.
 */
async function isUndone(
  store: OperationRunner,
  {
    key,
    write,
    prefixes,
    isRemoval,
  }: {
    readonly key: Uint8Array;
    readonly write: LastWrite;
    readonly prefixes: readonly DeployedPrefix[];
    readonly isRemoval: (write: LastWrite) => boolean;
  },
  options: CallOptions,
): Promise<boolean> {
  const valueAt = async (revision: number): Promise<Uint8Array> =>
    (await store.run(getOperation(key, { consistency: "linearizable", revision }), options))?.value ?? new Uint8Array();
  try {
    for (let later = write, count = 0; count < undoneWritesMax; count++) {
      const revision = rollbackAt(prefixes, later)?.undoneTo || later.modRevision - 1;
      const earlier = await lastWriteOf(store, key, { ...options, revision });
      if (earlier.modRevision === 0 || isRemoval(earlier)) return write.isDelete;
      later = earlier;
      if (earlier.annotation?.isDeployment !== true) continue;
      if (earlier.isDelete || write.isDelete) return earlier.isDelete === write.isDelete;
      return compareBytes(await valueAt(revision), await valueAt(write.modRevision)) === 0;
    }
  } catch (error) {
    if (!(error instanceof ProaError) || error.code !== "COMPACTED") throw error;
  }
  return false;
}

function lastWriteOf(store: OperationRunner, key: Uint8Array, options: LastWriteOptions): Promise<LastWrite> {
  const operation: Operation<LastWrite> = {
    kind: "read",
    consistency: "linearizable",
    operationName: `read the last write of ${displayKey(key)}`,
    bytes: responseBytes + key.length,
    encode: (writer) => writeLastWriteQuery(writer, { key, revision: options.revision ?? null }),
    decode: readLastWriteResponse,
  };
  return store.run(operation, options);
}
