/**
 * Lease IDs in the store have 52 bits, and those of the etcd API have 64. A lease whose etcd ID does not fit is stored
 * under an ID derived from it, and the etcd ID is kept as its alias.
 *
 *     alias     i64; 0 means none
 *     query     u53 lease IDs, back to back
 *     answer    u32 length, one alias per ID
 */
import type { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";

export interface AliasesQuery {
  readonly kind: "aliases";
  readonly ids: readonly number[];
}

/** Derived IDs lie between this number and 2^52. */
export const aliasedIdMin = 2 ** 51;

export const aliasBytes = 8;

/** How the store identifies the lease with a given signed 64-bit etcd ID. Stored data depends on this mapping. */
export function storedLeaseId(etcdId: number | bigint): { readonly id: number; readonly alias: bigint } {
  if (etcdId >= 0 && etcdId < 2 * aliasedIdMin) return { id: Number(etcdId), alias: 0n };
  const alias = BigInt(etcdId);
  // Fibonacci hashing, which keeps sequential IDs and timestamps far apart.
  return { id: aliasedIdMin + Number(BigInt.asUintN(64, alias * 0x9e37_79b9_7f4a_7c15n) >> 13n), alias };
}

export function writeAlias(writer: ByteWriter, alias: bigint): void {
  writer.u32(Number(BigInt.asUintN(32, alias >> 32n)));
  writer.u32(Number(BigInt.asUintN(32, alias)));
}

export function readAlias(reader: ByteReader): bigint {
  return BigInt.asIntN(64, (BigInt(reader.u32()) << 32n) | BigInt(reader.u32()));
}

export function decodeAliasesBody(reader: ByteReader): AliasesQuery {
  const ids: number[] = [];
  while (reader.remaining > 0) ids.push(reader.u53());
  return { kind: "aliases", ids };
}

export function writeAliasesResponse(writer: ByteWriter, aliases: readonly bigint[]): void {
  writer.u32(aliases.length * aliasBytes);
  for (const alias of aliases) writeAlias(writer, alias);
}

export function readAliasesResponse(reader: ByteReader): readonly bigint[] {
  return Array.from({ length: reader.u32() / aliasBytes }, () => readAlias(reader));
}
