/**
 * Models each key as a separate register for the linearizability check, with the writes to it and the reads from it.
 */
import { unreachable } from "../../lib/assert.ts";
import type { CommandResponse } from "../workload/responses.ts";
import { valuesOf, type Transaction } from "../workload/commands.ts";
import type { ClientHistory, LogicalTime, ReadRecord, WriteRecord } from "./history.ts";
import type { Model, Operation } from "./linearizability.ts";
import { isIn, isQuery, type SimpleCommand, spanOf, type Query } from "../workload/operations.ts";
import type { Reference } from "../model/reference.ts";
import type { FoundKey, ValueId } from "../workload/versions.ts";
import { check } from "../run/violation.ts";

/** A client's operation on one key, and its result. */
export type KeyInput =
  | { readonly kind: "read"; readonly value: ValueId }
  | {
      readonly kind: "write";
      /** The value that the key must have for the write to take effect; null: any. */
      readonly ifValue: ValueId | null;
      readonly next: ValueId;
      /** `unknown` takes effect if its condition holds. */
      readonly outcome: "ok" | "failed" | "unknown";
      /** Whether the key existed before, and its previous value, if the response reveals them. */
      readonly existed: boolean | null;
      readonly seen: ValueId | null;
    };

/** The value of a key that does not exist. */
const absent: ValueId = 0;
/** A value that no key ever had. */
const unknownValue: ValueId = -1;

/** A key holds one value at a time. */
export const keyModel: Model<ValueId, KeyInput> = {
  initial: absent,
  step(state, input) {
    if (input.kind === "read") return state === input.value ? state : null;
    const holds = input.ifValue === null || state === input.ifValue;
    switch (input.outcome) {
      case "ok":
        return holds && (input.existed === null || (state !== absent) === input.existed) ? input.next : null;
      case "failed":
        return holds || (input.seen !== null && input.seen !== state) ? null : state;
      case "unknown":
        return holds ? input.next : state;
      default:
        return unreachable(input.outcome);
    }
  },
};

/** The operations on each key of a history. Omits writes that, according to `reference`, never took effect. */
export function operationsByKey(
  history: ClientHistory,
  keys: readonly string[],
  reference: Reference,
): ReadonlyMap<string, readonly Operation<KeyInput>[]> {
  const operations = new Map(keys.map((key) => [key, new Array<Operation<KeyInput>>()]));
  const known = { values: valuesByRevision(history), reference };
  for (const record of history.writes) {
    if (record.refused || (record.responses === null && !reference.mayHaveApplied(record.commands))) continue;
    addWrite(operations, record, known);
  }
  addLeaseExpirations(operations, history, reference);
  for (const record of history.reads) addRead(operations, record, history.keysOf(record.query));
  return operations;
}

/** Maps a key and revision to its value. */
type Revisions = ReadonlyMap<string, ValueId>;

/** A key may disappear at any time after it was attached to a lease, as long as it still has that put's value. */
function addLeaseExpirations(
  operations: ReadonlyMap<string, Operation<KeyInput>[]>,
  history: ClientHistory,
  reference: Reference,
): void {
  const calls = new Map<ValueId, LogicalTime>();
  for (const { commands, call } of history.writes)
    for (const value of commands.flatMap(valuesOf)) calls.set(value, call);
  for (const { key, value } of reference.deletedWithLease) {
    const input = {
      kind: "write",
      ifValue: value,
      next: absent,
      outcome: "unknown",
      existed: null,
      seen: null,
    } as const;
    operations.get(key)?.push({ call: (calls.get(value) ?? 0) + 0.75, returned: Infinity, input });
  }
}

/** What is known about a run beyond one client's responses. */
interface RunContext {
  readonly values: Revisions;
  readonly reference: Reference;
}

/**
 * A write of several commands becomes that many concurrent operations. The model need not know that they are atomic.
 */
function addWrite(
  operations: ReadonlyMap<string, Operation<KeyInput>[]>,
  record: WriteRecord,
  known: RunContext,
): void {
  for (const [key, list] of operations) {
    const inputs = record.commands.flatMap((command, position) => {
      const response = record.responses?.[position] ?? null;
      if (command.kind === "set" || command.kind === "erase" || command.kind === "lease") return [];
      if (response?.status === "leaseNotFound") return []; // no effect, whatever the state
      if (command.kind === "txn") return inputsOfTxn(key, { command, response }, known);
      return touches(command, key) ? [inputOf(command, response, known.values)] : [];
    });
    inputs.forEach((input, position) => {
      list.push({ ...offsetTimes(record, position / inputs.length), input });
    });
  }
}

/** Moments must be distinct, so commands of one write to one key are offset slightly. They remain concurrent. */
function offsetTimes(
  { call, returned }: { readonly call: LogicalTime; readonly returned: LogicalTime },
  fraction: number,
): { readonly call: LogicalTime; readonly returned: LogicalTime } {
  return { call: call + fraction / 2, returned: returned + fraction / 2 };
}

function addRead(
  operations: ReadonlyMap<string, Operation<KeyInput>[]>,
  record: ReadRecord,
  keys: readonly string[],
): void {
  const { found } = record;
  if (found === null) return;
  for (const key of keys) {
    const input = { kind: "read", value: valueIn(found, key) } as const;
    operations.get(key)?.push({ call: record.call, returned: record.returned, input });
  }
}

function valueIn(found: readonly FoundKey[], key: string): ValueId {
  return found.find((item) => item.key === key)?.version.value ?? absent;
}

function touches(operation: SimpleCommand | Query, key: string): boolean {
  return isIn(key, spanOf(operation));
}

function inputOf(command: SimpleCommand, response: CommandResponse | null, values: Revisions): KeyInput {
  const outcome = response === null ? "unknown" : response.status === "ok" ? "ok" : "failed";
  const shared = { kind: "write", outcome, next: command.kind === "put" ? command.value : absent } as const;
  if (command.kind === "deleteRange") return { ...shared, ifValue: null, existed: null, seen: null };
  const { ifRevision } = command;
  const ifValue = ifRevision === null ? null : valueOf(values, command.key, ifRevision);
  const existed = command.kind === "delete" && outcome === "ok" ? response?.changed === 1 : null;
  const seen = response !== null && outcome === "failed" ? valueOf(values, command.key, response.modRevision) : null;
  return { ...shared, ifValue, existed, seen: seen === unknownValue ? null : seen };
}

/**
 * A transaction's operations on `key`: its branch's writes and reads, and the reads implied by conditions that held.
 */
function inputsOfTxn(
  key: string,
  { command, response }: { readonly command: Transaction; readonly response: CommandResponse | null },
  { values, reference }: RunContext,
): readonly KeyInput[] {
  if (response === null) return executedBranch(command, reference).flatMap((one) => unknownInputs(key, one));
  const { txn } = response;
  const inputs: KeyInput[] = [];
  for (const condition of txn?.succeeded === true ? command.conditions : []) {
    const { target, relation, operand } = condition;
    if (condition.key !== key || relation !== "=") continue;
    if (condition.end !== undefined) continue; // a condition on a range can hold although its first key is absent
    const value =
      typeof operand !== "number"
        ? operand.value
        : target === "mod_revision"
          ? valueOf(values, key, operand)
          : unknownValue;
    if (value !== unknownValue) inputs.push({ kind: "read", value });
  }
  const branch = txn?.succeeded === true ? command.then : command.else;
  branch.forEach((operation, position) => {
    const result = txn?.operations[position];
    if (isQuery(operation)) {
      if (touches(operation, key) && result?.kind === "query")
        inputs.push({ kind: "read", value: valueIn(result.found, key) });
    } else if (touches(operation, key)) {
      const existed = operation.kind === "delete" && result?.kind === "delete" ? result.deleted === 1 : null;
      inputs.push({ ...unconditional(operation, "ok"), existed });
    }
  });
  return inputs;
}

/** The writes of a transaction whose outcome is unknown. The branch that ran is identified by its values, if any. */
function executedBranch(txn: Transaction, reference: Reference): readonly SimpleCommand[] {
  const branches = [txn.then, txn.else].map((branch) => branch.filter((operation) => !isQuery(operation)));
  const ran = branches.find((branch) => branch.some((one) => one.kind === "put" && reference.hasWritten(one.value)));
  return ran ?? branches.filter((branch) => branch.every(({ kind }) => kind !== "put")).flat();
}

function unknownInputs(key: string, command: SimpleCommand): readonly KeyInput[] {
  return touches(command, key) ? [unconditional(command, "unknown")] : [];
}

function unconditional(command: SimpleCommand, outcome: "ok" | "unknown"): KeyInput & { readonly kind: "write" } {
  const next = command.kind === "put" ? command.value : absent;
  return { kind: "write", outcome, next, ifValue: null, existed: null, seen: null };
}

/** The value written to `key` at `revision`, if a client observed it. Conditions use only observed revisions. */
function valueOf(values: Revisions, key: string, revision: number): ValueId {
  return revision === 0 ? absent : (values.get(`${key}@${revision}`) ?? unknownValue);
}

/** Collects the value of each revision of each key from all responses. */
function valuesByRevision(history: ClientHistory): Revisions {
  const values = new Map<string, ValueId>();
  const learn = (key: string, revision: number, value: ValueId): void => {
    const name = `${key}@${revision}`;
    const known = values.get(name);
    check(known === undefined || known === value, "I9", () => `${name} is that of the values ${known} and ${value}`);
    values.set(name, value);
  };
  const learnFound = (found: readonly FoundKey[]): void => {
    for (const { key, version } of found) learn(key, version.modRevision, version.value);
  };
  for (const { commands, responses } of history.writes) {
    commands.forEach((command, position) => {
      const response = responses?.[position];
      if (command.kind === "put" && response?.status === "ok") learn(command.key, response.modRevision, command.value);
      if (command.kind !== "txn") return;
      const branch = response?.txn?.succeeded === true ? command.then : command.else;
      response?.txn?.operations.forEach((result, at) => {
        const operation = branch[at];
        if (result.kind === "query") learnFound(result.found);
        else if (result.kind === "put" && operation?.kind === "put")
          learn(operation.key, result.modRevision, operation.value);
      });
    });
  }
  for (const { found } of history.reads) learnFound(found ?? []);
  return values;
}
