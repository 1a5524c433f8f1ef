/**
 * Lease IDs in the store have 52 bits, and those of the etcd API have 64. A lease whose etcd ID does not fit is stored
 * under an ID derived from it, and the etcd ID is kept as its alias.
 */
import { codec, list, mapped, u32 } from "../lib/codec.ts";

/** Derived IDs lie between this number and 2^52. */
export const aliasedIdMin = 2 ** 51;

/** How the store identifies the lease with a given signed 64-bit etcd ID. Stored data depends on this mapping. */
export function storedLeaseId(etcdId: number | bigint): { readonly id: number; readonly alias: bigint } {
  if (etcdId >= 0 && etcdId < 2 * aliasedIdMin) return { id: Number(etcdId), alias: 0n };
  const alias = BigInt(etcdId);
  // Fibonacci hashing, which keeps sequential IDs and timestamps far apart.
  return { id: aliasedIdMin + Number(BigInt.asUintN(64, alias * 0x9e37_79b9_7f4a_7c15n) >> 13n), alias };
}

/** A signed 64-bit etcd ID; 0 means none. */
export const leaseAlias = codec<bigint>(
  (writer, alias) => {
    writer.u32(Number(BigInt.asUintN(32, alias >> 32n)));
    writer.u32(Number(BigInt.asUintN(32, alias)));
  },
  (reader) => BigInt.asIntN(64, (BigInt(reader.u32()) << 32n) | BigInt(reader.u32())),
);

/** The number of aliases, stored as their length in bytes. */
const aliasCount = mapped(
  u32,
  (length) => Math.floor(length / 8),
  (count) => 8 * count,
);

/** The response to an `aliases` query has one alias for each ID, and neither a status nor a revision. */
export const { write: writeAliasesResponse, read: readAliasesResponse } = list(aliasCount, leaseAlias);
