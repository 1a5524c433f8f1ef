/** The whole replicated state: what an image holds and the state hash covers. */
import { type Settings, defaultSettings, storedSettings } from "../wire/mod.ts";
import { Rules } from "../auth/rules.ts";
import { KeySpace } from "./key_space.ts";
import type { ValueStorage } from "./memory/mod.ts";
import { Records } from "./records.ts";
import { Sessions } from "./sessions.ts";
import { Spaces } from "./spaces.ts";
import type { StateHash } from "./state_hash.ts";

export class StoreState {
  readonly keys: KeySpace;
  readonly sessions = new Sessions();
  settings: Settings = defaultSettings;
  /** The agreed feature level, which excludes builds that do not support it: see src/wire/level.ts. */
  level = 0;
  /** The access rules. */
  rules: Rules = Rules.none;
  /** The space directory: used only in the group of `default`. */
  spaces: Spaces = Spaces.none;
  /** The cluster records in the group of `default`. Another group keeps only its seal here. */
  records: Records = Records.none;

  /** `hashSeed` affects only the placement of keys in the hash table. */
  constructor(hashSeed: number, storage: ValueStorage | null = null) {
    this.keys = new KeySpace(hashSeed, storage);
  }

  /** Equal for equal states: 16 hexadecimal digits. */
  hash(): string {
    return this.deferredHash()();
  }

  /** Returns a function that computes the current {@link hash} later. The checksums of immutable parts wait until then. */
  deferredHash(): () => string {
    return this.digest(this.keys.stateHash(), this.keys.leases.hashNumbers());
  }

  /** Recomputes {@link hash} from all keys and values. Slow; for verification. */
  recomputeHash(): string {
    return this.digest(this.keys.recomputeStateHash(), this.keys.leases.recomputeHashNumbers())();
  }

  /** The result outlives a released state, so no closure in this method may use `this`: they share one scope. */
  private digest(keys: StateHash, leases: readonly number[]): () => string {
    const { level, settings, rules, spaces, records } = this;
    const times = this.keys.times.hashNumbers();
    const sessions = this.sessions.hashNumbers();
    const aliases = this.keys.leases.aliases.hashNumbers();
    const compacted = this.keys.compactedKeys.hashNumbers();
    const types = this.keys.types.hashNumbers();
    const past = this.keys.past.hashNumbers();
    return () => {
      const stored = Object.values(storedSettings(settings)).map(Number);
      // Format (0.1.0): the state of later levels is omitted while it is empty, so that a store keeps its hash.
      const agreed =
        level === 0 ? [] : [level, ...rules.hashNumbers(), ...spaces.hashNumbers(), ...records.hashNumbers()];
      return keys
        .with([...stored, ...sessions, ...leases, ...agreed, ...aliases, ...compacted, ...times, ...types, ...past])
        .digest();
    };
  }
}
