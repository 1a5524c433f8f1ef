/** Estimates how much commands would add to the live keys and values, so that a quota credits what they replace. */
import { decode } from "../lib/bytes/codec.ts";
import { runToEnd, type Steps } from "../lib/async/steps.ts";
import {
  CommandCursor,
  decodeLease,
  decodeOnce,
  decodeTxn,
  deploymentOperation,
  keyText,
  type Txn,
  typeChanges,
  wrappedCommand,
} from "../wire/mod.ts";
import { compareStrings, newOrderedKeys, noRow } from "./memory/mod.ts";
import type { StoreState } from "./store_state.ts";
import { commandCost, encodingCost } from "./work.ts";

/** What commands would add to a store. */
export interface Growth {
  /** Negative if the commands free space; a large negative result is only an upper bound. */
  readonly bytes: number;
  /** Whether they record a deployment, a rollback or a type. The result of a check adds no record. */
  readonly addsRecords: boolean;
  /** Whether they record a rollback, as the undo of a deployment does too. */
  readonly isRollback: boolean;
}

/** At most this many stored keys of deleted ranges are counted. The rest are credited only after they are deleted. */
const countedKeysMax = 1000;

/** The cost from which a step ends. Pausing nested generators costs as much as several keys. */
const stepCost = 256;

/**
 * Assumes that all conditions hold and uses the larger of a transaction's two branches, because earlier entries may still
 * change the outcome. The work is linear in the size of the commands. Entries may be applied between the steps.
 */
export function* growthBy(state: StoreState, commands: Uint8Array): Steps<Growth> {
  const estimate = new GrowthEstimator(state, commands.length);
  const bytes = yield* estimate.ofCommands(commands);
  yield estimate.takeCost();
  return { bytes, addsRecords: estimate.addsRecords, isRollback: estimate.isRollback };
}

/** Whether the commands can add a lease or a version of a key without freeing more than they add. */
export function addsData(state: StoreState, commands: Uint8Array): boolean {
  return createsRecord(state, commands) && runToEnd(growthBy(state, commands)).bytes >= 0;
}

function createsRecord(state: StoreState, commands: Uint8Array): boolean {
  for (const command = new CommandCursor(commands); command.next();) {
    if (command.kind === "put") return true;
    if (command.kind === "lease" && decodeLease(command.body()).kind === "grant") return true;
    if (command.kind === "txn") {
      const txn = decodeTxn(command.body());
      if (createsRecord(state, txn.then) || createsRecord(state, txn.else)) return true;
    } else if (command.kind === "once") {
      const once = decodeOnce(command.body()); // the retry of an applied request must still get its result
      if (state.sessions.find(once).kind === "new" && createsRecord(state, once.commands)) return true;
    }
  }
  return false;
}

/** Replaced sizes, in the order of their replacement. A key without an earlier size has `undefined`. */
type UndoLog = { readonly key: string; readonly size: number | undefined }[];

class GrowthEstimator {
  addsRecords = false;
  isRollback = false;
  /** The sizes of keys after the preceding commands, in bytes; 0 means deleted. */
  private readonly sizes = new Map<string, number>();
  /** Records the changes of the branch that is being estimated. */
  private undo: UndoLog | null = null;
  /** The keys that those commands put. They are sorted only when a range delete needs them. */
  private readonly sortedPuts = newOrderedKeys(compareStrings);
  private readonly unsortedPuts: string[] = [];
  private storedKeysLeft = countedKeysMax;
  /** How many more keys of {@link sortedPuts} may be visited. Branches that do not count could revisit them endlessly. */
  private putKeysLeft = countedKeysMax;
  /** The cost of the current step. */
  private cost = 0;

  /** `creditMax` is more than the commands can add, so a range that frees as much need not be counted further. */
  constructor(
    private readonly state: StoreState,
    private readonly creditMax: number,
  ) {}

  takeCost(): number {
    const { cost } = this;
    this.cost = 0;
    return cost;
  }

  /** Adds to the cost of the step. Returns whether the step is over. */
  private spendAndCheck(cost: number): boolean {
    return (this.cost += cost) >= stepCost;
  }

  *ofCommands(commands: Uint8Array): Steps<number> {
    let sum = 0;
    for (const command = new CommandCursor(commands); command.next();) {
      if (this.spendAndCheck(commandCost + encodingCost(command.keyLength))) yield this.takeCost();
      sum += command.kind === "put" || command.kind === "delete" ? this.ofKey(command) : yield* this.ofCommand(command);
    }
    return sum;
  }

  private ofKey(command: CommandCursor): number {
    const key = command.keyText();
    const size = command.kind === "put" ? command.keyLength + command.restLength : 0;
    this.putKeysLeft += 2; // once for each branch
    return size - (this.resize(key, size) ?? this.storedSize(command));
  }

  private *ofCommand(command: CommandCursor): Steps<number> {
    switch (command.kind) {
      case "put":
      case "delete":
        return this.ofKey(command);
      case "deleteRange":
        return this.storedKeysLeft <= 0 ? 0 : (yield* this.ofPutsIn(command)) + this.ofStoredIn(command);
      case "types": {
        const changes = decode(typeChanges, command.body());
        this.cost += changes.length;
        this.addsRecords ||= changes.some(({ type }) => type !== null);
        return 0;
      }
      case "deployment": {
        const { restores, subject } = decode(deploymentOperation, command.body());
        this.addsRecords ||= restores !== 0 || subject === undefined;
        this.isRollback ||= restores !== 0;
        return 0;
      }
      case "txn":
        return yield* this.ofTxn(decodeTxn(command.body()));
      case "once": {
        const { sessions } = this.state;
        const once = decodeOnce(command.body());
        // A retry adds no data.
        return sessions.find(sessions.idOf(once)).kind === "new" ? yield* this.ofCommands(once.commands) : 0;
      }
      case "as":
      case "within":
        return yield* this.ofCommand(wrappedCommand(command));
      default:
        return 0;
    }
  }

  /** Keeps the changes of the branch that adds more. */
  private *ofTxn(txn: Txn): Steps<number> {
    this.cost += commandCost + txn.compare.length;
    const undoElse: UndoLog = (this.undo = []);
    const otherwise = txn.else.length === 0 ? 0 : yield* this.ofCommands(txn.else);
    const redoElse: UndoLog = (this.undo = []);
    if (undoElse.length > 0) yield* this.restore(undoElse);
    const undoThen: UndoLog = (this.undo = []);
    const then = yield* this.ofCommands(txn.then);
    this.undo = null;
    if (then >= otherwise) return then;
    yield* this.restore(undoThen);
    yield* this.restore(redoElse);
    return otherwise;
  }

  private *restore(undo: UndoLog): Steps {
    for (const { key, size } of undo.toReversed()) {
      this.resize(key, size);
      if (this.spendAndCheck(1)) yield this.takeCost();
    }
  }

  /** Deletes the keys of a range that preceding commands put. */
  private *ofPutsIn(range: CommandCursor): Steps<number> {
    const { sortedPuts, unsortedPuts } = this;
    for (let key = unsortedPuts.pop(); key !== undefined; key = unsortedPuts.pop()) {
      sortedPuts.add(key);
      if (this.spendAndCheck(commandCost)) yield this.takeCost();
    }
    const [start, end] = [range.keyText(), range.endText()];
    let growth = 0;
    for (; this.putKeysLeft > 0; this.putKeysLeft--) {
      const [key] = sortedPuts.from(start);
      if (key === undefined || (end !== null && key >= end)) break;
      sortedPuts.delete(key);
      if (this.sizes.has(key)) growth -= this.resize(key, 0) ?? 0;
      if (this.spendAndCheck(2 * commandCost)) yield this.takeCost();
    }
    return growth;
  }

  /** Deletes the stored keys of a range. */
  private ofStoredIn(range: CommandCursor): number {
    const { keys } = this.state;
    const { storedKeysLeft } = this;
    let growth = 0;
    keys.scan(range.rangeView(), (number, row) => {
      const key = keys.table.bytes(number);
      growth -= this.resize(keyText(key), 0) ?? key.length + keys.versions.rows.length(row);
      return --this.storedKeysLeft > 0 && growth > -this.creditMax;
    });
    this.storedKeysLeft--; // an empty range counts too
    this.cost += storedKeysLeft - this.storedKeysLeft;
    return growth;
  }

  /** Returns the previous size, if a preceding command set it. */
  private resize(key: string, size: number | undefined): number | undefined {
    const previous = this.sizes.get(key);
    this.undo?.push({ key, size: previous });
    if (size === undefined) this.sizes.delete(key);
    else this.sizes.set(key, size);
    if (size !== undefined && size > 0) this.unsortedPuts.push(key);
    return previous;
  }

  private storedSize({ commands, keyStart, keyEnd, keyLength }: CommandCursor): number {
    const { keys } = this.state;
    const row = keys.find(commands, keyStart, keyEnd);
    return row === noRow ? 0 : keyLength + keys.versions.rows.length(row);
  }
}
