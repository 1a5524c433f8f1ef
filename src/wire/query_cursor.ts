/** Iterates over a batch of queries, and validates a batch on receipt. */
import { CorruptError } from "../lib/errors.ts";
import { type BatchCheck, validateKeyLength, validationFailure } from "./limits.ts";
import { needsLeaseClock, decodeQuery, isPlainGet, queryEnd, queryHeaderBytes, validateQuery } from "./query_codec.ts";
import type { Query } from "./query_codec.ts";

/** Iterates over queries. Identifies a get and its key without allocating an object or a view. */
export class QueryCursor {
  /** The offsets of the current query. The end is exclusive. */
  private start = 0;
  private end = 0;

  constructor(readonly queries: Uint8Array) {}

  /** Advances to the next query. Returns false at the end. Throws {@link CorruptError} if the query is truncated. */
  next(): boolean {
    if (this.end === this.queries.length) return false;
    this.start = this.end;
    this.end = queryEnd(this.queries, this.start);
    return true;
  }

  /**
   * Whether the query is a get at the current revision. Its key spans {@link keyStart} to {@link keyEnd}, exclusive.
   */
  get isGet(): boolean {
    return isPlainGet(this.queries, this.start);
  }

  get keyStart(): number {
    return this.start + queryHeaderBytes;
  }

  get keyEnd(): number {
    return this.end;
  }

  /** Whether the query needs the remaining time of leases, which only the leader knows. */
  get needsLeaseClock(): boolean {
    return needsLeaseClock(this.queries, this.start);
  }

  /** Decodes the current query; its bytes are views. Throws {@link CorruptError}. Limits are not checked. */
  decode(): Query {
    return decodeQuery(this.queries.subarray(this.start, this.end));
  }
}

/** Validates received queries: format, limits, and that there is at least one. */
export function validateQueries(queries: Uint8Array): BatchCheck {
  let count = 0;
  try {
    for (const cursor = new QueryCursor(queries); cursor.next(); count++) {
      const failure = cursor.isGet
        ? validateKeyLength("get", cursor.keyEnd - cursor.keyStart)
        : validateQuery(cursor.decode());
      if (failure !== null) return failure;
    }
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    return validationFailure("INVALID_REQUEST", `Cannot read query ${count + 1} of the request: ${error.message}`);
  }
  if (count === 0) return validationFailure("INVALID_REQUEST", "Cannot read: the request holds no query");
  return { ok: true, count };
}
