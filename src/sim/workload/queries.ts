/** Queries and their encoding: keys now or at old revisions, queues, the versions of a key, and the changes for a watch. */
import { ByteReader } from "../../lib/bytes/byte_reader.ts";
import { ByteWriter } from "../../lib/bytes/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Store } from "../../store/mod.ts";
import { type KeySpan, type Query, openEnd } from "./operations.ts";
import type { TypeEntry } from "./records.ts";
import { type FoundKey, type KeyVersion, versionOf } from "./versions.ts";
import * as wire from "../../wire/mod.ts";

export type ReadQuery =
  | (Query & { readonly revision?: number })
  | { readonly kind: "history"; readonly key: string; readonly below: number | null; readonly limit: number | null }
  | { readonly kind: "lastWrite"; readonly key: string; readonly revision: number | null }
  | RangeHistoryQuery
  | WatchQuery
  | CreatedQuery
  | TurnQuery
  | TypesQuery
  | ({ readonly kind: "deployments" } & KeySpan);

/** The recorded types of a range. */
export type TypesQuery = KeySpan & Omit<wire.TypesQuery, keyof KeySpan>;

/** A deployment or a rollback, without its time. */
export type Deployment = Omit<wire.StoredDeployment, "second">;

/** The oldest or newest keys of a range. */
export type CreatedQuery = KeySpan & Omit<wire.CreatedQuery, keyof KeySpan>;

/** Whether a key is among the oldest keys of a range. */
export type TurnQuery = KeySpan & Omit<wire.TurnQuery, keyof KeySpan | "key"> & { readonly key: string };

/** The changes of a range between two revisions, both exclusive. An empty author selects all. */
export interface RangeHistoryQuery extends KeySpan {
  readonly kind: "rangeHistory";
  readonly below: number;
  readonly after: number;
  readonly author: string;
  readonly limit: number;
}

/** The changes of a range, from a position on. */
export interface WatchQuery extends KeySpan {
  readonly kind: "changes";
  readonly only: "put" | "delete" | null;
  readonly previous: boolean;
  readonly from: wire.ChangesPosition;
}

/** A key that was put or deleted. */
export interface KeyChange {
  readonly key: string;
  readonly revision: number;
  /** Null: the key was deleted. */
  readonly version: KeyVersion | null;
  /** The previous version; null if the key did not exist, or if the query did not ask for it. */
  readonly previous: KeyVersion | null;
  /** Empty for none. */
  readonly author: string;
  readonly annotation: wire.Annotation | null;
}

/** The last put or delete of a key, without its time. */
export type LastWrite = Omit<wire.LastWrite, "second">;

/** A response has the fields of its kind of query. */
export interface ReadResponse {
  /** The revision of the store, which a last write lacks. With the error COMPACTED, the oldest readable revision. */
  readonly revision?: number;
  readonly lastWrite?: LastWrite;
  readonly error?: string;
  readonly found?: readonly FoundKey[];
  /** The number of keys in the range, and of those within the bounds of the create revision. */
  readonly count?: number;
  readonly matches?: number;
  readonly turn?: wire.Turn | null;
  readonly changes?: readonly KeyChange[];
  readonly compactedRevision?: number;
  readonly more?: boolean;
  /** Where a watch resumes. */
  readonly next?: wire.ChangesPosition;
  readonly types?: {
    readonly entries: readonly TypeEntry[];
    readonly next: string | null;
    readonly validUntil: number;
    readonly isUnchanged: boolean;
  };
  readonly prefixes?: readonly {
    readonly prefix: string;
    readonly ownership: wire.Ownership;
    readonly deployments: readonly Deployment[];
  }[];
}

/** Reused, because runs make millions of requests. */
const writer = new ByteWriter(256);

const noFilter = { after: 0, afterSecond: 0, author: wire.noAuthor };

export function encodeQuery(query: ReadQuery): Uint8Array {
  if (query.kind === "changes")
    wire.writeChanges(writer, { ...query, ...rangeBytes(query), authors: true, annotations: true });
  else if (query.kind === "created") wire.writeCreatedQuery(writer, { ...query, ...rangeBytes(query) });
  else if (query.kind === "types") wire.writeTypesQuery(writer, { ...query, ...rangeBytes(query) });
  else if (query.kind === "deployments") wire.writeDeploymentsQuery(writer, rangeBytes(query));
  else if (query.kind === "turn")
    wire.writeTurnQuery(writer, { ...query, ...rangeBytes(query), key: wire.keyBytes(query.key) });
  else if (query.kind === "lastWrite") wire.writeLastWriteQuery(writer, { ...query, key: wire.keyBytes(query.key) });
  else if (query.kind === "history")
    wire.writeAuthoredHistory(writer, { ...query, filter: noFilter, key: wire.keyBytes(query.key) });
  else if (query.kind === "rangeHistory") {
    const { below, after, author, limit } = query;
    const from = { revision: below - 1, skip: 0 };
    const filter = { ...noFilter, after, author };
    wire.writeRangeHistory(writer, { ...rangeBytes(query), from, filter, limit, values: true });
  } else if (query.kind === "range")
    wire.writeRange(writer, { ...query, ...rangeBytes(query), limit: null, keysOnly: false });
  else if (query.revision === undefined) wire.writeGet(writer, wire.keyBytes(query.key));
  else wire.writeGetAt(writer, { key: wire.keyBytes(query.key), revision: query.revision });
  return writer.take();
}

export function rangeBytes({ start, end }: KeySpan): { readonly start: Uint8Array; readonly end: Uint8Array | null } {
  return { start: wire.keyBytes(start), end: end === openEnd ? null : wire.keyBytes(end) };
}

/** Queries a store directly, without its node. */
export function readStore(store: Store, query: Uint8Array): Uint8Array {
  const response = new ByteWriter(256);
  store.read(query, response, { clock: null, responsesBytesMax: Infinity });
  return response.peek();
}

export function decodeRead(query: ReadQuery, response: Uint8Array): ReadResponse {
  try {
    return decodeResult(query, response);
  } catch (error) {
    if (!(error instanceof ProaError) || error.revision === undefined) throw error;
    return { error: error.code, revision: error.revision };
  }
}

function decodeResult(query: ReadQuery, response: Uint8Array): ReadResponse {
  const reader = new ByteReader(response);
  switch (query.kind) {
    case "get": {
      const { revision, state } = wire.readGetResponse(reader);
      return { revision, found: state === null ? [] : [{ key: query.key, version: versionOf(state) }] };
    }
    case "range": {
      const { revision, items } = wire.readRangeResponse(reader);
      return { revision, found: items.map(foundKeyOf) };
    }
    case "created": {
      const created = wire.readCreatedResponse(reader);
      if (created === null) return { error: "unordered" };
      const { items, ...counts } = created;
      return { ...counts, found: items.map(foundKeyOf) };
    }
    case "types": {
      const { revision, entries, next, validUntil, isUnchanged } = wire.readTypesResponse(reader);
      const named = entries.map(({ key, type }) => ({ key: wire.keyText(key), type }));
      return { revision, types: { entries: named, next: next && wire.keyText(next), validUntil, isUnchanged } };
    }
    case "deployments": {
      const { revision, prefixes } = wire.readDeploymentsResponse(reader);
      const named = prefixes.map(({ prefix, ownership, deployments }) => ({
        prefix: wire.keyText(prefix),
        ownership,
        deployments: deployments.map(({ second: _, ...deployment }) => deployment),
      }));
      return { revision, prefixes: named };
    }
    case "turn": {
      const { revision, turn } = wire.readTurnResponse(reader);
      return { revision, turn };
    }
    case "history": {
      const { versions, authors, annotations, ...page } = wire.readAuthoredHistoryResponse(reader);
      const key = wire.keyBytes(query.key);
      const changes = versions.map((state, at) =>
        changeOf({ key, state, previous: null, author: authors[at] ?? "", annotation: annotations[at] ?? null }),
      );
      return { ...page, changes };
    }
    case "lastWrite": {
      const { modRevision, isDelete, lease, author, annotation } = wire.readLastWriteResponse(reader);
      return { lastWrite: { modRevision, isDelete, lease, author, annotation } };
    }
    case "rangeHistory": {
      const { revision, compactedRevision, next, changes } = wire.readRangeHistoryResponse(reader);
      return { revision, compactedRevision, next, changes: changes.map(changeOf) };
    }
    case "changes": {
      const { revision, next, changes } = wire.readChangesResponse(response);
      return { revision, next, changes: changes.map(changeOf) };
    }
  }
}

function foundKeyOf({ key, state }: wire.RangeItem): FoundKey {
  return { key: wire.keyText(key), version: versionOf(state) };
}

function changeOf({ key, state, previous, author = wire.noAuthor, annotation = null }: wire.Change): KeyChange {
  const isDeleted = state.version === 0 && state.value.length === 0 && state.createRevision === 0 && state.lease === 0;
  const version = isDeleted ? null : versionOf(state);
  return {
    key: wire.keyText(key),
    revision: state.modRevision,
    version,
    previous: previous && versionOf(previous),
    author,
    annotation,
  };
}
