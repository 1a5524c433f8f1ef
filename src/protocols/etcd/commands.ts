/** Commands and queries as the services put them together, and what comes back. */
import { ByteReader } from "../../lib/byte_reader.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import {
  type CommandResult,
  type GetAnswer,
  leaseError,
  readGetAnswer,
  readHistoryAnswer,
  readRangeAnswer,
  readTxnResult,
  writeGet,
  writeHistory,
  writeRange,
  writeTxn,
} from "../../wire/mod.ts";
import { noBytes } from "./key_values.ts";
import type { Consistency } from "../../node/mod.ts";
import type { StoreAccess } from "./store_access.ts";

/** A key that stands for any: some questions are about the store, and a query needs a key. */
const anyKey = Uint8Array.of(0);

/** The result of a command that was carried out; throws the error of one that was not. */
export function done(result: CommandResult): CommandResult {
  if (result.status === "ok") return result;
  throw leaseError("write", result) ?? new ProaError("INTERNAL", `Cannot write: the store returned ${result.status}`);
}

/** What `append` writes, in bytes of its own. */
export function written(append: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter();
  append(writer);
  return writer.take();
}

export async function readKey(store: StoreAccess, key: Uint8Array): Promise<GetAnswer> {
  return readGetAnswer(await store.read((writer) => writeGet(writer, key), 1));
}

/** The revision of the store, with every write that was acknowledged before. It needs no right: the range that is asked for has no keys. */
export async function newestRevision(store: StoreAccess, consistency?: Consistency): Promise<number> {
  const nothing = { start: anyKey, end: anyKey, limit: 1, keysOnly: true };
  return readRangeAnswer(await store.read((writer) => writeRange(writer, nothing), 1, consistency)).revision;
}

/** Below it nothing can be read. */
export async function compactedRevision(store: StoreAccess, consistency: Consistency): Promise<number> {
  return readHistoryAnswer(await store.read(writeCompactionQuery, 1, consistency)).compactedRevision;
}

/** Every response to a history query includes the compacted revision. */
export function writeCompactionQuery(writer: ByteWriter): void {
  writeHistory(writer, { key: anyKey, below: null, limit: 1 });
}

export interface BranchOutcome {
  readonly revision: number;
  /** To the queries of the branch, in their order; undefined for one that was too long. */
  readonly answers: readonly (ByteReader | undefined)[];
  readonly deleted: number;
}

/** Runs operations in one revision. */
export async function runTogether(
  store: StoreAccess,
  operations: readonly ((branch: ByteWriter) => void)[],
): Promise<BranchOutcome> {
  const then = written((writer) => {
    for (const append of operations) append(writer);
  });
  const result = done(await store.run((writer) => writeTxn(writer, { compare: [], then, else: noBytes })));
  const { operations: results } = readTxnResult(result.body ?? noBytes);
  return {
    revision: result.revision,
    answers: results.flatMap((item) =>
      item.kind === "query" ? [new ByteReader(item.answer)] : item.kind === "omitted" ? [undefined] : [],
    ),
    deleted: results.reduce((sum, item) => sum + (item.kind === "delete" ? item.deleted : 0), 0),
  };
}
