/** Estimates how much commands would add to the live keys and values, so that a quota credits what they replace. */
import { runToEnd, type Steps } from "../lib/steps.ts";
import { CommandCursor, decodeAs, decodeLease, decodeOnce, decodeTxn, decodeWithin, keyText } from "../wire/mod.ts";
import { compareTexts, newOrderedKeys, noRow } from "./memory/mod.ts";
import type { StoreState } from "./store_state.ts";
import { commandCost, costOfCoding } from "./work.ts";

/** At most this many stored keys of deleted ranges are counted. The rest are credited only after they are deleted. */
const countedKeysMax = 1000;

/** Key sizes in bytes; 0 means deleted. */
type Sizes = Map<string, number>;

/**
 * Growth in bytes, negative if the commands free space; a large negative result is only an upper bound. Assumes that
 * all conditions hold and uses the larger of a transaction's two branches, because earlier entries may still change the
 * outcome. The work is linear in the size of the commands. Entries may be applied between the steps.
 */
export function growthBy(state: StoreState, commands: Uint8Array): Steps<number> {
  return new Estimate(state, commands.length).ofCommands(commands);
}

/** Whether the commands can add a lease or a version of a key without freeing more than they add. */
export function addsData(state: StoreState, commands: Uint8Array): boolean {
  return createsRecord(state, commands) && runToEnd(growthBy(state, commands)) >= 0;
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

/** The effect of one branch of a transaction, or of one range delete. */
interface Effect {
  readonly sizes: Sizes;
  growth: number;
}

class Estimate {
  /** The sizes after the preceding commands. */
  private readonly sizes: Sizes = new Map();
  /** The keys that those commands put. They are sorted only when a range delete needs them. */
  private readonly sortedPuts = newOrderedKeys(compareTexts);
  private readonly unsortedPuts: string[] = [];
  private storedKeysLeft = countedKeysMax;
  /** How many more keys of {@link sortedPuts} may be visited. Branches that do not count could revisit them endlessly. */
  private putKeysLeft = countedKeysMax;

  /** `creditMax` is more than the commands can add, so a range that frees as much need not be counted further. */
  constructor(
    private readonly state: StoreState,
    private readonly creditMax: number,
  ) {}

  *ofCommands(commands: Uint8Array): Steps<number> {
    let sum = 0;
    for (const command = new CommandCursor(commands); command.next();) sum += yield* this.ofCommand(command);
    return sum;
  }

  private *ofCommand(command: CommandCursor): Steps<number> {
    yield commandCost + costOfCoding(command.keyLength);
    switch (command.kind) {
      case "put":
      case "delete": {
        const key = command.keyText();
        const growth = sizeAfter(command) - (this.sizes.get(key) ?? this.storedSize(command));
        this.setSize(key, sizeAfter(command));
        return growth;
      }
      case "deleteRange": {
        const effect: Effect = { sizes: new Map(), growth: 0 };
        yield* this.deleteRange(command, effect);
        return yield* this.accept(effect);
      }
      case "txn": {
        const txn = decodeTxn(command.body());
        yield commandCost + txn.compare.length;
        const [then, otherwise] = [yield* this.ofBranch(txn.then), yield* this.ofBranch(txn.else)];
        return yield* this.accept(otherwise.growth > then.growth ? otherwise : then);
      }
      case "once": {
        const { sessions } = this.state;
        const once = decodeOnce(command.body());
        // A retry adds no data.
        return sessions.find(sessions.idOf(once)).kind === "new" ? yield* this.ofCommands(once.commands) : 0;
      }
      case "as":
        return yield* this.ofCommand(decodeAs(command.body()).command);
      case "within":
        return yield* this.ofCommand(decodeWithin(command.body()).command);
      default:
        return 0;
    }
  }

  /** A valid branch never deletes a key that it puts, so its range deletes ignore its own puts. */
  private *ofBranch(branch: Uint8Array): Steps<Effect> {
    const effect: Effect = { sizes: new Map(), growth: 0 };
    for (const operation = new CommandCursor(branch); operation.next();) {
      yield commandCost + costOfCoding(operation.keyLength);
      if (operation.kind === "deleteRange") yield* this.deleteRange(operation, effect);
      else if (operation.kind !== "query")
        this.resize(effect, operation.keyText(), { stored: this.storedSize(operation), after: sizeAfter(operation) });
    }
    return effect;
  }

  private *deleteRange(command: CommandCursor, effect: Effect): Steps {
    if (this.storedKeysLeft <= 0) return;
    yield* this.deletePuts({ start: command.keyText(), end: command.endText() }, effect);
    const { keys } = this.state;
    const enough = effect.growth - this.creditMax;
    const { storedKeysLeft } = this;
    keys.scan(command.rangeView(), (number, row) => {
      const key = keys.table.bytes(number);
      this.resize(effect, keyText(key), { stored: key.length + keys.versions.rows.length(row), after: 0 });
      return --this.storedKeysLeft > 0 && effect.growth > enough;
    });
    this.storedKeysLeft--; // an empty range counts too
    yield storedKeysLeft - this.storedKeysLeft;
  }

  /** Deletes the keys of a range that preceding commands put. */
  private *deletePuts({ start, end }: { readonly start: string; readonly end: string | null }, effect: Effect): Steps {
    const { sortedPuts, unsortedPuts } = this;
    for (let key = unsortedPuts.pop(); key !== undefined; key = unsortedPuts.pop()) {
      if (this.sizes.get(key) !== 0) sortedPuts.add(key);
      yield commandCost;
    }
    for (const key of sortedPuts.from(start)) {
      if ((end !== null && key >= end) || this.putKeysLeft === 0) return;
      this.putKeysLeft--;
      this.resize(effect, key, { stored: 0, after: 0 });
      yield 1;
    }
  }

  private resize(
    effect: Effect,
    key: string,
    { stored, after }: { readonly stored: number; readonly after: number },
  ): void {
    effect.growth += after - (effect.sizes.get(key) ?? this.sizes.get(key) ?? stored);
    effect.sizes.set(key, after);
  }

  /** Lets later commands see the effect. Returns its growth. */
  private *accept({ sizes, growth }: Effect): Steps<number> {
    for (const [key, size] of sizes) {
      this.setSize(key, size);
      yield 1;
    }
    return growth;
  }

  private setSize(key: string, size: number): void {
    this.sizes.set(key, size);
    if (size === 0) this.sortedPuts.delete(key);
    else {
      this.unsortedPuts.push(key);
      this.putKeysLeft += 2; // once for each branch
    }
  }

  private storedSize({ commands, keyStart, keyEnd, keyLength }: CommandCursor): number {
    const { keys } = this.state;
    const row = keys.find(commands, keyStart, keyEnd);
    return row === noRow ? 0 : keyLength + keys.versions.rows.length(row);
  }
}

/** The size of the key after a put or delete. */
function sizeAfter({ kind, keyLength, restLength }: CommandCursor): number {
  return kind === "put" ? keyLength + restLength : 0;
}
