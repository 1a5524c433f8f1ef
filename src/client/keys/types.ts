/** Reads what applies have recorded: the types of a range, and its deployments. Both are empty below their feature level. */
import { ProaError } from "../../lib/errors.ts";
import type { KeyType } from "../../lib/documents/value_types.ts";
import {
  type DeploymentsResponse,
  type KeyRange,
  keyText,
  readDeploymentsResponse,
  readTypesResponse,
  type TypesQuery,
  typesPageLimits,
  writeDeploymentsQuery,
  writeTypesQuery,
} from "../../wire/mod.ts";
import type { CallOptions, OperationRunner } from "../calls.ts";
import type { Consistency, Operation } from "../operation.ts";

export interface RecordedTypes {
  /** By the `keyText` of the whole key, in key order. Null if they are the same as at `since`. */
  readonly types: ReadonlyMap<string, KeyType> | null;
  /** They stay the same up to this revision. */
  readonly validUntil: number;
}

export type RecordOptions = CallOptions & { readonly consistency?: Consistency | undefined };

/** The types at `revision`, or for null the current ones. `since` is an earlier revision whose types the caller has. Rejects with COMPACTED, as a listing does. */
export async function readTypes(
  runner: OperationRunner,
  range: KeyRange,
  { revision, since = null }: { readonly revision: number | null; readonly since?: number | null },
  { consistency = "linearizable", ...options }: RecordOptions = {},
): Promise<RecordedTypes> {
  const types = new Map<string, KeyType>();
  let validUntil = Infinity;
  for (let start: Uint8Array | null = range.start; start !== null;) {
    const query: Omit<TypesQuery, "kind"> = {
      start,
      end: range.end,
      revision,
      since: start === range.start ? since : null,
    };
    const page = await runner.run(typesOperation(query, consistency), options).catch(nullIfUnknownQuery);
    if (page === null) return { types, validUntil: revision ?? 0 };
    if (page.isUnchanged) return { types: null, validUntil: page.validUntil };
    for (const [key, type] of page.entries) if (type !== null) types.set(key, type);
    validUntil = Math.min(validUntil, page.validUntil);
    start = page.next;
  }
  return { types, validUntil };
}

interface TypesPage {
  readonly entries: readonly (readonly [string, KeyType | null])[];
  readonly next: Uint8Array | null;
  readonly validUntil: number;
  readonly isUnchanged: boolean;
}

function typesOperation(query: Omit<TypesQuery, "kind">, consistency: Consistency): Operation<TypesPage> {
  return {
    kind: "read",
    consistency,
    operationName: "read the types of the keys",
    bytes: typesPageLimits.bytesMax,
    encode: (writer) => writeTypesQuery(writer, query),
    decode(reader) {
      const { entries, next, validUntil, isUnchanged } = readTypesResponse(reader);
      const named = entries.map(({ key, type }) => [keyText(key), type] as const);
      return { entries: named, next: next && Uint8Array.from(next), validUntil, isUnchanged };
    },
  };
}

/** The kept deployments of every prefix that overlaps `range`. */
export async function readDeployments(
  runner: OperationRunner,
  range: KeyRange,
  { consistency = "linearizable", ...options }: RecordOptions = {},
): Promise<DeploymentsResponse["prefixes"]> {
  const operation: Operation<DeploymentsResponse["prefixes"]> = {
    kind: "read",
    consistency,
    operationName: "read the deployments",
    bytes: typesPageLimits.bytesMax,
    encode: (writer) => writeDeploymentsQuery(writer, range),
    decode: (reader) =>
      readDeploymentsResponse(reader).prefixes.map((one) => ({ ...one, prefix: Uint8Array.from(one.prefix) })),
  };
  return (await runner.run(operation, options).catch(nullIfUnknownQuery)) ?? [];
}

/** Compatibility (0.7.0): its nodes reject both queries, which are valid, and a cluster with such a node has recorded nothing. */
export function nullIfUnknownQuery(error: unknown): null {
  if (error instanceof ProaError && error.code === "INVALID_REQUEST") return null;
  throw error;
}
