/** Loads a backup as a restore does, and compares each space in it with the log (U14). */
import { missingSpaces } from "../../../recovery/backup_reader.ts";
import { BackupFile, fileOfBytes } from "../../../storage/mod.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { checkLeftovers } from "../../checks/kept_pasts.ts";
import { check } from "../../run/violation.ts";
import type { Ledger } from "./ledger.ts";
import { storeOf } from "../../../recovery/survivor.ts";

/** The position of each space when a backup began. */
export type BackupFloors = ReadonlyMap<string, number>;

/** What had been applied anywhere before `time`. */
export function floorsBefore(ledger: Ledger, time: number): BackupFloors {
  const positionIn = (space: string): number =>
    ledger.of(space).reference.states.findLastIndex(({ entry }) => entry.startedAt < time);
  return new Map(ledger.spaces.map((space) => [space, positionIn(space)]));
}

export interface BackupClaim {
  /** The only space that was requested; null for the whole cluster. */
  readonly space: string | null;
  readonly floors: BackupFloors;
  /** The spaces that the client was told are missing; null if only the file says so. */
  readonly missing: readonly string[] | null;
}

export function checkBackup(ledger: Ledger, bytes: Uint8Array, { space, floors, missing }: BackupClaim): void {
  const backup = new BackupFile(fileOfBytes(bytes));
  backup.verify();
  for (const [name, saved] of [[space ?? defaultSpace, backup.main] as const, ...backup.others]) {
    if (!ledger.spaces.includes(name)) continue;
    const { reference, safety } = ledger.of(name);
    const [{ index }, store] = [saved.meta, storeOf(saved)];
    if (index > 0) safety.applied.onRestored(index, store.recomputeStateHash());
    checkLeftovers(store, reference.stateAt(reference.positionOf(index)));
    check(
      reference.positionOf(index) >= (floors.get(name) ?? 0),
      "U14",
      () => `a backup has the space ${name} at entry ${index}, and lacks a write from before it began`,
    );
    if (space !== null || name !== defaultSpace) continue;
    const reported = missing ?? backup.missing.map((one) => one.space);
    for (const { space: absent } of missingSpaces(store, backup.others, []))
      check(reported.includes(absent), "U14", () => `a backup lacks the space ${absent} and does not say so`);
  }
}
