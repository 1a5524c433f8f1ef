/** Transactions: evaluates the comparisons and applies one branch in one revision. */
import { assert } from "../lib/assert.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { compareBytes, successor } from "../lib/key_order.ts";
import {
  CommandCursor,
  type CommandResult,
  type Comparison,
  decodeQuery,
  decodeTxn,
  type KeyRange,
  missingBody,
  type Query,
  writeTxnOperationResult,
  writeTxnCount,
} from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";
import { answerGet } from "./queries.ts";
import { deleteRange } from "./range_delete.ts";
import { RangePage } from "./range_page.ts";
import { noRow, type Row } from "./memory/mod.ts";
import { commandCost, costOfCoding, costOfCopying, type Pace, type Work } from "./work.ts";

/** The cost of finding the start of a range. */
const seekCost = 2;

/** The outcome of a transaction: the fields of its result other than the revisions. */
export type TxnOutcome = Pick<CommandResult, "status" | "changed" | "body">;

/**
 * Changes nothing if the chosen branch refers to a missing lease. The results of gets and ranges take at most
 * `answerBytesMax`; results that do not fit are omitted.
 */
export function* applyTxn(
  keys: KeySpace,
  bytes: Uint8Array,
  { answerBytesMax, pace }: { readonly answerBytesMax: number; readonly pace: Pace },
): Work<TxnOutcome> {
  const txn = decodeTxn(bytes);
  const succeeded = yield* allHold(keys, txn.compare, pace);
  const chosen = succeeded ? txn.then : txn.else;
  const lease = missingLease(keys, chosen);
  if (lease !== null) return { status: "leaseNotFound", changed: 0, body: missingBody(lease) };
  const branch = new Branch(keys, pace, answerBytesMax);
  const operations = new CommandCursor(chosen);
  let count = 0;
  for (; operations.next(); count++) {
    if (pace.isOver(commandCost)) yield;
    yield* branch.run(operations);
  }
  const head = new ByteWriter();
  head.u8(succeeded ? 1 : 0);
  writeTxnCount(head, count);
  head.bytes(branch.results.peek());
  return { status: "ok", changed: branch.changed, body: head.take() };
}

/** The first lease that a put of `branch` names and that does not exist; null: none. */
function missingLease({ leases }: KeySpace, branch: Uint8Array): number | null {
  for (const operation = new CommandCursor(branch); operation.next();) {
    const { lease } = operation;
    if (lease > 0 && leases.get(lease) === null) return lease;
  }
  return null;
}

function* allHold(keys: KeySpace, compare: readonly Comparison[], pace: Pace): Work<boolean> {
  for (const comparison of compare) {
    const { key, end } = comparison;
    if (pace.isOver(end === undefined ? 1 : seekCost)) yield;
    const holds =
      end === undefined
        ? holdsFor(keys, keys.find(key), comparison)
        : yield* holdsInRange(keys, { start: key, end }, comparison, pace);
    if (!holds) return false;
  }
  return true;
}

/** Whether a comparison holds for every key of `range`. An empty range is compared as a missing key. */
function* holdsInRange(keys: KeySpace, range: KeyRange, comparison: Comparison, pace: Pace): Work<boolean> {
  const { target, operand } = comparison;
  const effort = typeof operand === "number" ? 1 : 1 + costOfCoding(operand.length);
  // These fields are positive for every live key, so the first key decides. This makes an emptiness test cheap.
  const isDecidedByFirst = operand === 0 && target !== "lease";
  for (let { start } = range; ;) {
    const room = isDecidedByFirst ? 1 : Math.ceil(pace.room / effort);
    const rows = keys.firstRows({ start, end: range.end }, room);
    if (rows.length === 0 && start === range.start) return holdsFor(keys, noRow, comparison);
    const holds = rows.every((row) => holdsFor(keys, row, comparison));
    const last = rows.at(-1);
    const isLast = last === undefined || rows.length < room || isDecidedByFirst;
    if (!isLast) start = successor(keys.table.bytes(keys.versions.rows.key(last)));
    if (pace.isOver(rows.length * effort)) yield;
    if (!holds || isLast) return holds;
  }
}

/** Whether a comparison holds for a version. For a missing key, value comparisons fail and numbers are 0. */
function holdsFor(keys: KeySpace, row: Row, { target, relation, operand }: Comparison): boolean {
  if (typeof operand !== "number")
    return row !== noRow && isRelated(compareBytes(keys.versions.value(row), operand), relation);
  return isRelated(numberOf(keys, row, target) - operand, relation);
}

function numberOf({ versions: { rows } }: KeySpace, row: Row, target: Comparison["target"]): number {
  switch (target) {
    case "version":
      return rows.version(row);
    case "create_revision":
      return rows.createRevision(row);
    case "mod_revision":
      return rows.modRevision(row);
    case "lease":
      return rows.lease(row);
    case "value":
      assert(false, "value compared with a number");
  }
}

function isRelated(difference: number, relation: Comparison["relation"]): boolean {
  switch (relation) {
    case "=":
      return difference === 0;
    case "!=":
      return difference !== 0;
    case "<":
      return difference < 0;
    case ">":
      return difference > 0;
  }
}

/** A branch that is being applied. All its changes get the same revision. */
class Branch {
  changed = 0;
  readonly results = new ByteWriter();
  private readonly revisionBefore: number;
  private answerBytesLeft: number;

  constructor(
    private readonly keys: KeySpace,
    private readonly pace: Pace,
    answerBytesMax: number,
  ) {
    this.revisionBefore = keys.revision;
    this.answerBytesLeft = answerBytesMax;
  }

  *run(operation: CommandCursor): Work {
    switch (operation.kind) {
      case "put":
        this.put(operation);
        return;
      case "delete": {
        const row = this.keys.find(operation.commands, operation.keyStart, operation.keyEnd);
        if (row !== noRow) this.keys.delete(row, this.begin());
        this.onDeleted(row === noRow ? 0 : 1);
        return;
      }
      case "deleteRange":
        this.onDeleted(yield* deleteRange(this.keys, operation.rangeView(), () => this.begin(), this.pace));
        return;
      case "query":
        yield* this.answer(decodeQuery(operation.body()));
        return;
      default:
        assert(false, "command of a kind that no transaction holds");
    }
  }

  private put(operation: CommandCursor): void {
    const { keys } = this;
    const previous = keys.find(operation.commands, operation.keyStart, operation.keyEnd);
    const revision = this.begin();
    this.changed++;
    const state = { value: operation.valueIn(keys.scratch), revision, lease: operation.lease };
    if (previous === noRow) keys.create(operation.keyView(), state);
    else keys.overwrite(previous, state);
    writeTxnOperationResult(this.results, { kind: "put", modRevision: revision });
  }

  private onDeleted(deleted: number): void {
    this.changed += deleted;
    writeTxnOperationResult(this.results, { kind: "delete", deleted });
  }

  private *answer(query: Query): Work {
    const { keys, results, pace, answerBytesLeft: bytesMax } = this;
    const before = results.length;
    writeTxnOperationResult(results, { kind: "query" });
    const start = results.length;
    if (bytesMax > 0 && query.kind === "get") {
      answerGet(keys, query, results);
      pace.spend(costOfCopying(results.length - start));
    } else if (bytesMax > 0 && query.kind === "range") {
      const page = new RangePage(query, results, keys.revision);
      while (!page.fill(keys, pace, bytesMax) && results.length - start <= bytesMax) yield;
    }
    const bytes = results.length - start;
    if (bytes > 0 && bytes <= bytesMax) this.answerBytesLeft -= bytes;
    else {
      results.truncate(before);
      writeTxnOperationResult(results, { kind: "omitted" });
    }
  }

  /** Returns the transaction's revision. The store moves to it with the first change. */
  private begin(): number {
    this.keys.revision = this.revisionBefore + 1;
    return this.keys.revision;
  }
}
