/**
 * Decides to which deployed prefix a key belongs, where one such prefix lies inside another. A key belongs to the innermost
 * prefix, unless a deployment of an outer prefix has written the key since the last deployment of that prefix.
 */
import { compareBytes, isPrefixOf, prefixEnd } from "../../lib/bytes/key_order.ts";
import type { CallOptions, OperationRunner } from "../calls.ts";
import type { DeployedPrefix } from "../keys/deployments.ts";
import { readDeployments } from "../keys/types.ts";
import { deployedRevisions } from "../last_write.ts";

interface StoredKey {
  readonly key: Uint8Array;
  readonly modRevision: number;
}

/** A key that belongs to the deployments of `owner`. */
export interface ForeignKey {
  readonly key: Uint8Array;
  readonly owner: Uint8Array;
}

/** The deployed prefixes that overlap `prefix`, innermost first. A prefix whose only deployments were undone is left out. */
export async function deployedAround(
  store: OperationRunner,
  prefix: Uint8Array,
  options: CallOptions,
): Promise<readonly DeployedPrefix[]> {
  const all = await readDeployments(store, { start: prefix, end: prefixEnd(prefix) }, options);
  return all.filter(({ deployments }) => deployments[0]?.number !== 0 || deployments.at(-1)?.number !== 1).reverse();
}

/** Those of `keys` that belong to another prefix than `prefix`. They are stored at `revision`, without a lease. */
export async function foreignKeysIn(
  store: OperationRunner,
  state: {
    readonly prefix: Uint8Array;
    readonly prefixes: readonly DeployedPrefix[];
    readonly revision: number;
    readonly keys: readonly StoredKey[];
  },
  options: CallOptions,
): Promise<readonly ForeignKey[]> {
  const { prefix, prefixes, revision } = state;
  const isOther = (one: DeployedPrefix): boolean => compareBytes(one.prefix, prefix) !== 0;
  if (!prefixes.some(isOther)) return [];
  const keys = state.keys.map(({ key, modRevision }) => {
    const around = prefixes.filter((one) => isPrefixOf(one.prefix, key));
    return { key, modRevision, innermost: around[0], writer: around.find((one) => one.deployedAt >= modRevision) };
  });
  const contested = keys.filter(({ innermost, writer }) => writer !== undefined && writer !== innermost);
  const marked = await deployedRevisions(store, { revision, keys: contested }, options);
  return keys.flatMap(({ key, modRevision, innermost, writer }) => {
    // A rollback has a record, but no mark.
    const isDeployed = marked.has(modRevision) || writer?.deployments.some((one) => one.revision === modRevision);
    const owner = isDeployed === true ? (writer ?? innermost) : innermost;
    return owner !== undefined && isOther(owner) ? { key, owner: owner.prefix } : [];
  });
}
