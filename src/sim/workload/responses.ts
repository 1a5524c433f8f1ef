/** Decodes the responses that nodes send to clients. */
import { assert } from "../../lib/assert.ts";
import { ByteReader } from "../../lib/byte_reader.ts";
import type { ReadOutcome } from "../../store/groups/mod.ts";
import type { Index } from "../../raft/mod.ts";
import {
  type CommandResult,
  keyText,
  readGetResponse,
  readRangeResponse,
  readResult,
  readStoredResponse,
  readTxnResult,
  type TxnOperationResult,
} from "../../wire/mod.ts";
import type { Command } from "./commands.ts";
import { type LeaseResponse, leaseResponse } from "./lease_commands.ts";
import { isQuery, type Operation, type Query } from "./operations.ts";
import type { Transaction } from "./transactions.ts";
import { describeFound, type FoundKey, versionOf } from "./versions.ts";

/** The result of a command. */
export interface CommandResponse extends Pick<CommandResult, "status" | "revision" | "modRevision" | "changed"> {
  /** Null, if it was not a transaction. */
  readonly txn: TxnResponse | null;
  readonly lease: LeaseResponse | null;
}

export interface TxnResponse {
  readonly succeeded: boolean;
  readonly operations: readonly OperationResponse[];
}

export type OperationResponse =
  | { readonly kind: "put"; readonly modRevision: number }
  | { readonly kind: "delete"; readonly deleted: number }
  | ({ readonly kind: "query" } & QueryResponse);

export interface QueryResponse {
  readonly revision: number;
  readonly found: readonly FoundKey[];
}

/** The response to a read, and the index of the last entry that it reflects. */
export interface ReadResponse extends QueryResponse {
  readonly index: Index;
}

/** Decodes one result for each of `commands`. */
export function decodeResponses(commands: readonly Command[], bytes: Uint8Array): readonly CommandResponse[] {
  const reader = new ByteReader(bytes.slice());
  const responses = commands.map((command) => commandResponse(command, reader));
  assert(reader.remaining === 0, "each command has one result");
  return responses;
}

/** Like {@link decodeResponses}, for a request with an id. */
export function decodeOnceResponses(commands: readonly Command[], bytes: Uint8Array): readonly CommandResponse[] {
  const { status, body } = readResult(new ByteReader(bytes));
  assert(status === "ok" && body !== undefined, "no run has more requests than a store remembers");
  return decodeResponses(commands, readStoredResponse(body).results);
}

function commandResponse(command: Command, reader: ByteReader): CommandResponse {
  const whole = readResult(reader);
  const { body, ...result } = whole;
  if (command.kind !== "txn" || result.status === "leaseNotFound")
    return { ...result, txn: null, lease: leaseResponse(whole) };
  assert(body !== undefined, "the result of a transaction says what it did");
  return { ...result, txn: txnResponse(command, body), lease: null };
}

function txnResponse(command: Transaction, body: Uint8Array): TxnResponse {
  const { succeeded, operations } = readTxnResult(body);
  const branch = succeeded ? command.then : command.else;
  assert(operations.length === branch.length, "each operation has one result");
  return { succeeded, operations: operations.map((result, position) => operationResponse(branch[position], result)) };
}

function operationResponse(operation: Operation | undefined, result: TxnOperationResult): OperationResponse {
  if (result.kind === "put" || result.kind === "delete") return result;
  assert(result.kind === "query", "no transaction of the simulator reads so much that it is left out");
  assert(operation !== undefined && isQuery(operation), "only queries are answered");
  return { kind: "query", ...queryResponse(operation, new ByteReader(result.answer)) };
}

/** Decodes the response to `query` from a copy, because its bytes may change after the call. */
export function decodeReadResponse(query: Query, outcome: ReadOutcome & { kind: "answered" }): ReadResponse {
  return { index: outcome.appliedIndex, ...queryResponse(query, new ByteReader(outcome.responses.slice())) };
}

function queryResponse(query: Query, reader: ByteReader): QueryResponse {
  if (query.kind === "get") {
    const { revision, state } = readGetResponse(reader);
    return { revision, found: state === null ? [] : [{ key: query.key, version: versionOf(state) }] };
  }
  const { revision, items } = readRangeResponse(reader);
  return { revision, found: items.map(({ key, state }) => ({ key: keyText(key), version: versionOf(state) })) };
}

/** Equal for equivalent results. */
export function describeResponse({ status, revision, modRevision, changed, txn, lease }: CommandResponse): string {
  const rest =
    txn === null ? "" : ` ${txn.succeeded ? "then" : "else"} ${txn.operations.map(describeOperation).join()}`;
  const leased = lease === null ? "" : ` ${JSON.stringify(lease)}`;
  return `${status}/${revision}/${modRevision}/${changed}${rest}${leased}`;
}

function describeOperation(response: OperationResponse): string {
  switch (response.kind) {
    case "put":
      return `put ${response.modRevision}`;
    case "delete":
      return `deleted ${response.deleted}`;
    case "query":
      return `read ${response.revision}: ${describeFound(response.found)}`;
  }
}
