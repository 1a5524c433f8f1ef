/**
 * What has really happened: every change of a key and every access policy, in log order, as the first node to apply an
 * entry sees it. The fast mode checks the store itself against a model.
 */
import { type Change, defaultSpace, writeChanges, readChangesResponse } from "../../../wire/mod.ts";
import type { Store } from "../../../store/mod.ts";
import { Rules } from "../../../auth/rules.ts";
import { scheduleIn, resultIn } from "../../../service/backup/schedule.ts";
import { ByteWriter } from "../../../lib/byte_writer.ts";

/** The one space besides `default` that a run may create. */
export const otherSpace = "s";

export interface KeyChange {
  readonly revision: number;
  readonly key: string;
  /** Null for a deletion. */
  readonly value: string | null;
  /** The oldest policy under which the change may be shown to a watcher, as an index of {@link Ledger.policies}. */
  readonly policyFloor: number;
}

export class SpaceLedger {
  readonly changes: KeyChange[] = [];
  appliedIndex = 0;
  revision = 1;
  /** The highest revision that any response has reflected. Every later linearizable response must reflect it too. */
  floor = 1;
  private readonly versions = new Map<string, KeyChange[]>();

  add(change: KeyChange): void {
    this.changes.push(change);
    const versions = this.versions.get(change.key) ?? [];
    this.versions.set(change.key, versions);
    versions.push(change);
  }

  /** The last change of `key` up to `revision`. */
  versionAt(key: string, revision: number): KeyChange | undefined {
    return this.versions.get(key)?.findLast((change) => change.revision <= revision);
  }

  /** The first revision from `floor` on at which `matches` holds for the key; null if there is none. */
  find(key: string, floor: number, matches: (version: KeyChange | undefined) => boolean): number | null {
    if (matches(this.versionAt(key, floor))) return floor;
    return this.versions.get(key)?.find((change) => change.revision > floor && matches(change))?.revision ?? null;
  }

  /** The keys under `prefix` with their values, as text that can be compared. */
  contentsAt(prefix: string, revision: number): string {
    const keys = [...this.versions.keys()].filter((key) => key.startsWith(prefix));
    return contentsText(keys.map((key) => [key, this.versionAt(key, revision)?.value ?? null]));
  }
}

export function contentsText(items: readonly (readonly [key: string, value: string | null])[]): string {
  return items
    .flatMap(([key, value]) => (value === null ? [] : [`${key}=${value}`]))
    .sort()
    .join();
}

export class Ledger {
  readonly policies: Rules[] = [Rules.none];
  /** Called when a value, role or backup target appears. Returns the policy floor of the call that it came from. */
  onEffect: (marker: string) => number = () => 0;
  backupTarget: string | null = null;
  verifiedBackup: string | null = null;
  private readonly spaces = [new SpaceLedger(), new SpaceLedger()] as const;

  of(space: string): SpaceLedger {
    return this.spaces[space === defaultSpace ? 0 : 1];
  }

  get appliedIndex(): number {
    return this.spaces[0].appliedIndex;
  }

  get policy(): Rules {
    return this.policies.at(-1) ?? Rules.none;
  }

  /** Returns false if the entry is known already. */
  record(group: number, index: number, store: Store): boolean {
    const space = this.spaces[group === 0 ? 0 : 1];
    if (index <= space.appliedIndex) return false;
    space.appliedIndex = index;
    const before = this.policy;
    if (group === 0 && store.rules.revision !== before.revision) {
      for (const role of store.rules.roles.keys()) if (!before.roles.has(role)) this.onEffect(role);
    }
    const target = group === 0 ? (scheduleIn(store.records)?.to ?? null) : this.backupTarget;
    if (target !== this.backupTarget && target !== null) this.onEffect(target.slice(1));
    this.backupTarget = target;
    if (group === 0) this.verifiedBackup = resultIn(store.records)?.last?.address ?? null;
    if (store.revision > space.revision) {
      for (const { key, state } of changesSince(store, space.revision)) {
        const value = state.version === 0 ? null : textOfBytes(state.value);
        const callFloor = value === null ? 0 : this.onEffect(value);
        const policyFloor = group === 0 ? this.policies.length - 1 : callFloor;
        space.add({ revision: state.modRevision, key: textOfBytes(key), value, policyFloor });
      }
    }
    space.revision = store.revision;
    if (group === 0 && store.rules.revision !== before.revision) this.policies.push(store.rules);
    return true;
  }
}

export function textOfBytes(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

function* changesSince(store: Store, revision: number): Iterable<Change> {
  for (let from = { revision: revision + 1, skip: 0 }; from.revision <= store.revision;) {
    const [query, response] = [new ByteWriter(64), new ByteWriter(256)];
    writeChanges(query, { start: new Uint8Array(0), end: null, from, only: null, previous: false });
    store.read(query.peek(), response, { clock: null, responsesBytesMax: Infinity });
    const { changes, next } = readChangesResponse(response.peek());
    yield* changes;
    from = next;
  }
}
