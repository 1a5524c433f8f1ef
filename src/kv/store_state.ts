/** Everything that the commands of a log come to: what an image holds and the state hash covers. */
import { type Settings, defaultSettings, settingNames } from "../wire/mod.ts";
import { Rules } from "../auth/rules.ts";
import { KeySpace } from "./key_space.ts";
import { Records } from "./records.ts";
import { Sessions } from "./sessions.ts";
import { Spaces } from "./spaces.ts";
import type { StateHash } from "./state_hash.ts";

export class StoreState {
  readonly keys: KeySpace;
  readonly sessions = new Sessions();
  settings: Settings = defaultSettings;
  /** Up to which level older builds are shut out: see src/wire/level.ts. */
  level = 0;
  /** Who may do what. */
  rules: Rules = Rules.none;
  /** The directory of spaces: in the group of `default` alone. */
  spaces: Spaces = Spaces.none;
  /** Cluster records: used only in the group of `default`. */
  records: Records = Records.none;

  /** `hashSeed` is for where keys lie in memory, and nothing else. */
  constructor(hashSeed: number) {
    this.keys = new KeySpace(hashSeed);
  }

  /** Equal wherever the state is: 16 hexadecimal digits. */
  hash(): string {
    return this.digest(this.keys.stateHash(), this.keys.leases.hashNumbers());
  }

  /** What {@link hash} must be, computed anew from all keys and values: slow, to check it. */
  recomputeHash(): string {
    return this.digest(this.keys.recomputeStateHash(), this.keys.leases.recomputeHashNumbers());
  }

  private digest(keys: StateHash, leases: readonly number[]): string {
    const settings = settingNames.map((name) => this.settings[name]);
    // What older builds do not know is left out as long as there is none, so that they come to the same hash.
    const agreed =
      this.level === 0
        ? []
        : [this.level, ...this.rules.hashNumbers(), ...this.spaces.hashNumbers(), ...this.records.hashNumbers()];
    const etcd = [...this.keys.leases.aliases.hashNumbers(), ...this.keys.compactedKeys.hashNumbers()];
    return keys.with([...settings, ...this.sessions.hashNumbers(), ...leases, ...agreed, ...etcd]).digest();
  }
}
