/** Saved snapshots, and a source of backups whose spaces can fail. */
import { ProaError } from "../../src/lib/errors.ts";
import type { SnapshotSource } from "../../src/recovery/backup.ts";
import { SavedSnapshotEncoder } from "../../src/storage/mod.ts";
import { testIdentity } from "../storage/identities.ts";
import { threeVoters } from "../storage/writes.ts";

export function savedSnapshot(meta = {}, facts = {}, slices: Iterable<Uint8Array> = [new Uint8Array(10)]): Buffer {
  const chunks: Uint8Array[] = [];
  const encoder = new SavedSnapshotEncoder(
    { ...testIdentity, revision: 1, keys: 0, savedAt: "", version: "", ...facts },
    { group: 0, index: 1, term: 1, membership: threeVoters, ...meta },
    (bytes) => chunks.push(new Uint8Array(bytes)),
  );
  for (const slice of slices) encoder.append(slice);
  encoder.finish();
  return Buffer.concat(chunks);
}

/** `outcomes` has "saved" for each space besides `default`, or the code of the error that interrupts its transfer. */
export function sourceOf(outcomes: Readonly<Record<string, string>>, index = 1, facts = {}): SnapshotSource {
  const names = Object.keys(outcomes);
  return {
    otherSpaces: async () => names,
    recipients: () => [],
    async read(space, onChunk) {
      const bytes = savedSnapshot(
        { group: names.indexOf(space) + 1, index },
        { space, otherSpaces: names.length, ...facts },
      );
      await onChunk(bytes.subarray(0, -7));
      if ((outcomes[space] ?? "saved") !== "saved") throw new ProaError(outcomes[space], `Cannot read ${space}`);
      await onChunk(bytes.subarray(-7));
      return null;
    },
  };
}
