/** Estimates how much commands would add to the live keys and values, so that a quota credits what they replace. */
import { CommandCursor, decodeLease, decodeOnce, decodeTxn, keyText } from "../wire/mod.ts";
import { noRow } from "./memory/mod.ts";
import type { StoreState } from "./store_state.ts";

/** At most this many keys of deleted ranges are counted. The rest are credited only after they are deleted. */
const countedKeysMax = 1000;

/** Key sizes after the preceding commands, in bytes; 0 means deleted. */
type Sizes = Map<string, number>;

/** The state to measure against, and how many more range keys may be counted. */
interface Counted {
  readonly state: StoreState;
  keysLeft: number;
}

/**
 * Growth in bytes, negative if the commands free space. Assumes that all conditions hold and uses the larger of a
 * transaction's two branches, because earlier entries may still change the outcome.
 */
export function growthBy(state: StoreState, commands: Uint8Array): number {
  return growth({ state, keysLeft: countedKeysMax }, commands, new Map());
}

/** Whether the commands can add a lease or a version of a key without freeing more than they add. */
export function addsData(state: StoreState, commands: Uint8Array): boolean {
  return createsRecord(state, commands) && growthBy(state, commands) >= 0;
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

function growth(counted: Counted, commands: Uint8Array, sizes: Sizes): number {
  let sum = 0;
  for (const command = new CommandCursor(commands); command.next();) sum += growthByOne(counted, command, sizes);
  return sum;
}

function growthByOne(counted: Counted, command: CommandCursor, sizes: Sizes): number {
  const { keys, sessions } = counted.state;
  const resize = (key: string, before: number, after: number): number => {
    const growth = after - (sizes.get(key) ?? before);
    sizes.set(key, after);
    return growth;
  };
  switch (command.kind) {
    case "put":
    case "delete": {
      const row = keys.find(command.commands, command.keyStart, command.keyEnd);
      const before = row === noRow ? 0 : command.keyLength + keys.versions.rows.length(row);
      return resize(command.keyText(), before, command.kind === "put" ? command.keyLength + command.restLength : 0);
    }
    case "deleteRange": {
      const [start, end] = [command.keyText(), command.endText()];
      let sum = 0;
      if (counted.keysLeft === 0) return 0;
      for (const key of sizes.keys()) if (key >= start && (end === null || key < end)) sum += resize(key, 0, 0);
      const rows = keys.firstRows(command.rangeView(), counted.keysLeft);
      counted.keysLeft -= Math.min(counted.keysLeft, 1 + rows.length);
      for (const row of rows) {
        const key = keys.table.bytes(keys.versions.rows.key(row));
        sum += resize(keyText(key), key.length + keys.versions.rows.length(row), 0);
      }
      return sum;
    }
    case "txn": {
      const { then, else: otherwise } = decodeTxn(command.body());
      const branches = [then, otherwise].map((branch) => {
        const after = new Map(sizes);
        return { after, growth: growth(counted, branch, after) };
      });
      const [most] = branches.sort((a, b) => b.growth - a.growth);
      for (const [key, size] of most?.after ?? []) sizes.set(key, size);
      return most?.growth ?? 0;
    }
    case "once": {
      const once = decodeOnce(command.body());
      // A retry adds no data.
      return sessions.find(sessions.idOf(once)).kind === "new" ? growth(counted, once.commands, sizes) : 0;
    }
    default:
      return 0;
  }
}
