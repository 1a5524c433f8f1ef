/** Finds the value or entry that a peer has requested. Never waits for a repair, because that peer may be its source. */
import { crc32 } from "../../../lib/checksum.ts";
import type { EntryId } from "../../../raft/mod.ts";
import type { LogRepairs } from "../../../storage/mod.ts";
import type { CopyItem, CopyPayload } from "../../../wire/mod.ts";
import type { Extent, LargeValues } from "../../mod.ts";
import type { Replica } from "./ports.ts";

export type Supplied = Omit<CopyPayload, "item">;

/** `onCorrupt` receives each value of this replica that fails its check. The bytes are valid during the call of `done`. */
export function supplyCopy(
  replica: Replica,
  logRepairs: LogRepairs | undefined,
  item: CopyItem,
  onCorrupt: (large: LargeValues, extent: Extent) => void,
  done: (supplied: Supplied) => void,
): void {
  if (item.kind === "entry") return done(entryOf(replica, logRepairs, item));
  const { machine, snapshotter } = replica.group;
  const large = machine.store.files?.large;
  const extents = large?.extentsOf(item) ?? [];
  if (large === undefined || extents.length === 0)
    return done(without(snapshotter.isLoading || machine.revision < item.revision ? "behind" : "compacted"));
  const cached = extents.find(
    (extent) => large.isCached(extent) && crc32(large.cachedValueOf(extent)) === item.checksum,
  );
  if (cached !== undefined) return done(copyOf(large.cachedValueOf(cached)));
  const { segments } = large.storage;
  const stored = extents
    .filter((extent) => large.segmentOf(extent) !== 0)
    .map((extent) => ({ ...large.referenceOf(extent), revision: item.revision, extent }));
  const release = segments.hold();
  const loadNext = (): void => {
    const value = stored.shift();
    if (value === undefined) {
      release();
      return done(without("corrupt"));
    }
    segments.load(value, (bytes) => {
      if (bytes !== null && crc32(bytes) === item.checksum) {
        release();
        return done(copyOf(bytes));
      }
      if (large.extentAt(value) !== 0) onCorrupt(large, value.extent);
      loadNext();
    });
  };
  loadNext();
}

function entryOf({ id, group }: Replica, logRepairs: LogRepairs | undefined, { index, term }: EntryId): Supplied {
  const { log } = group.raft.view;
  if (index < log.firstIndex) return without("compacted");
  if (!log.matches({ index, term })) return without("behind");
  const [entry] = log.entries({ from: index, to: index, bytesMax: 1 });
  if (entry !== undefined) return { status: "copy", entryKind: entry.kind, bytes: entry.payload };
  return { ...without("corrupt"), bytes: logRepairs?.remainsOf(id, index)?.payload ?? new Uint8Array(0) };
}

function copyOf(bytes: Uint8Array): Supplied {
  return { status: "copy", entryKind: "commands", bytes };
}

export function without(status: "corrupt" | "behind" | "compacted"): Supplied {
  return { status, entryKind: "commands", bytes: new Uint8Array(0) };
}
