/** What a leader needs to check a put against the recorded types. */
import { prefixEnd } from "../lib/bytes/key_order.ts";
import { keysAboveIn } from "../lib/collections/sorted_keys.ts";
import { anyValue, type RecordedKeys } from "../lib/documents/misfits.ts";
import type { KeyType } from "../lib/documents/value_types.ts";
import { type CommandCursor, keyBytes, type KeyRange, keyText, type OnceRequest } from "../wire/mod.ts";
import { noRow } from "./memory/mod.ts";
import type { StoreState } from "./store_state.ts";

export class TypeIndex implements RecordedKeys {
  constructor(private readonly state: Pick<StoreState, "keys" | "sessions">) {}

  get isEmpty(): boolean {
    const { types, past } = this.state.keys;
    return types.size === 0 && past.isEmpty;
  }

  /** False for most puts whose key has no record, is neither above nor below a key with one, and gets no lease in a deployed prefix. */
  mayConcern({ commands, keyStart, keyEnd, lease, ttlMs }: CommandCursor): boolean {
    const { types, past } = this.state.keys;
    if (types.mayConcern(commands, keyStart, keyEnd)) return true;
    return (lease > 0 || ttlMs > 0) && past.covers(commands, keyStart, keyEnd);
  }

  /** False for a retry, which changes nothing. */
  isNewRequest(request: OnceRequest): boolean {
    const { sessions } = this.state;
    return sessions.find(sessions.idOf(request)).kind === "new";
  }

  recordOf(key: string): KeyType | null {
    return this.state.keys.types.at(key);
  }

  recordedAbove(key: string): Iterable<string> {
    return this.state.keys.types.above(key);
  }

  recordsBelow(key: string): Iterable<readonly [string, KeyType]> {
    return this.state.keys.types.currentIn(rangeBelow(key));
  }

  /** A large value may be only on disk, and the rule needs just the small ones. */
  valueOf(key: string): Uint8Array | null {
    const { keys } = this.state;
    const row = keys.find(keyBytes(key));
    if (row === noRow || keys.versions.metadata(row).lease !== 0) return null;
    const isAtHand = keys.versions.largeBytes(row) === 0 && keys.versions.absentChecksum(row) === null;
    return isAtHand ? keys.versions.value(row).slice() : anyValue;
  }

  keysAbove(key: string): Iterable<string> {
    const { keys } = this.state;
    return keysAboveIn(key, (start) => {
      let first: string | undefined;
      keys.scan({ start: keyBytes(start), end: null }, (one) => {
        first = keyText(keys.table.bytes(one));
        return false;
      });
      return first;
    });
  }

  *keysBelow(key: string): Iterable<string> {
    const { keys } = this.state;
    const { end } = rangeBelow(key);
    for (let start = `${key}/`; ;) {
      const found: string[] = [];
      keys.scan({ start: keyBytes(start), end }, (one) => found.push(keyText(keys.table.bytes(one))) < pageKeys);
      yield* found;
      if (found.length < pageKeys) return;
      start = `${found.at(-1)}\0`;
    }
  }

  isDeployed(key: string): boolean {
    return this.state.keys.past.covers(keyBytes(key));
  }
}

const pageKeys = 64;

function rangeBelow(key: string): KeyRange {
  const start = keyBytes(`${key}/`);
  return { start, end: prefixEnd(start) };
}
