/** The sections of an image that hold the past of deployed prefixes. image_codec.ts describes the format. */
import type { ByteReader } from "../../lib/bytes/byte_reader.ts";
import type { ByteWriter } from "../../lib/bytes/byte_writer.ts";
import { decode, fields, list, mapped, sized, u32, u53 } from "../../lib/bytes/codec.ts";
import { CorruptError } from "../../lib/errors.ts";
import { noBytes, optionalU53, shortBytes, ownership, storedDeployment } from "../../wire/mod.ts";
import { noRow, unattributed } from "../memory/mod.ts";
import type { KeptRecord } from "../past/mod.ts";
import type { StoreState } from "../store_state.ts";
import {
  AttributionDecoder,
  formatOf,
  keptHeadBytes,
  layoutOf,
  newVersionMetadata,
  readVersionMetadata,
  writeVersion,
  type WrittenVersion,
} from "./image_codec.ts";
import {
  type Destination,
  fixedItems,
  type ItemDecoder,
  listOf,
  readValue,
  type Referrer,
  type SectionWriter,
  sizedItems,
  writtenVersion,
} from "./section_items.ts";

/** Where the row of a kept version is: in this section, among the keys and changes, or nowhere. */
const places = ["inline", "shared", "none"] as const;
export type KeptPlace = (typeof places)[number];

/** 0 stands for Infinity. */
const endRevision = mapped(
  u53,
  (end) => end || Infinity,
  (end) => (end === Infinity ? 0 : end),
);

const storedJournal = fields({
  prefix: shortBytes,
  floor: u53,
  lastNumber: u53,
  deployedAt: u53,
  ownership,
  deployments: list(u32, storedDeployment),
  edits: list(u32, fields({ revision: u53, second: optionalU53, bytes: u53 })),
  gaps: list(u32, fields({ from: u53, to: endRevision })),
});
const sizedJournal = sized(storedJournal);
const storedSkip = fields({ before: u53, after: u53 });

export function captureKeptVersions({ keys, level }: StoreState, referrer: Referrer | null): SectionWriter {
  const layout = layoutOf({ format: formatOf(level), isCheckpoint: referrer !== null });
  const { table, versions, revision, past } = keys;
  const { compactedRevision } = keys.history;
  const { count, versions: kept, close } = past.kept.view();
  const write = (writer: ByteWriter, isFull: () => boolean): boolean => {
    while (!isFull()) {
      const next = kept.next();
      if (next.done === true) return true;
      const { key, row, ordinal, second, checksum } = next.value;
      const end = next.value.end > revision ? Infinity : next.value.end;
      const isShared = past.kept.isValue(next.value) && end > compactedRevision;
      const place = row === noRow ? "none" : isShared ? "shared" : "inline";
      writer.u8(places.indexOf(place));
      endRevision.write(writer, end);
      writer.u32(ordinal + 1);
      writer.u53(second ?? 0);
      writer.u32(checksum);
      const version = place === "inline" ? writtenVersion(versions, row, referrer) : stampOf(next.value.revision);
      writeVersion(writer, layout, table.location(key), version);
    }
    return false;
  };
  return { count, write, close };
}

function stampOf(modRevision: number): WrittenVersion {
  const state = {
    createRevision: 0,
    modRevision,
    version: 0,
    lease: 0,
    slab: { bytes: noBytes },
    offset: 0,
    length: 0,
  };
  return { state, author: noBytes, reference: null };
}

export function restoreKeptVersions({ versions, header }: Destination): ItemDecoder {
  const layout = layoutOf(header);
  const attributions = new AttributionDecoder();
  const metadata = { ...newVersionMetadata(), attribution: unattributed };
  let head: ReturnType<typeof readKeptHead> = { place: "none", end: 0, ordinal: 0, second: null, checksum: 0 };
  return {
    headBytes: keptHeadBytes + layout.metadataBytes,
    decodeHead: (reader) => {
      head = readKeptHead(reader);
      return readVersionMetadata(reader, metadata, layout);
    },
    decodeBody: (reader) => {
      metadata.attribution = attributions.read(reader, metadata.authorLength);
      const key = reader.bytes(metadata.keyLength);
      const value = readValue(reader, metadata);
      const revision = metadata.modRevision;
      if (revision > header.revision || head.end <= revision)
        throw new CorruptError("a kept version in the snapshot has invalid revisions");
      versions.addKept(key, { ...head, revision }, head.place === "inline" ? { metadata, value } : head.place);
    },
  };
}

function readKeptHead(reader: ByteReader): Omit<KeptRecord, "revision"> & { readonly place: KeptPlace } {
  const place = places[reader.u8()];
  if (place === undefined) throw new CorruptError("a kept version of an unknown kind");
  const end = endRevision.read(reader);
  return { place, end, ordinal: reader.u32() - 1, second: reader.u53() || null, checksum: reader.u32() };
}

export function captureJournals({ keys }: StoreState): SectionWriter {
  return listOf(keys.past.journalStates(), sizedJournal.write);
}

export function restoreJournals({ state: { keys } }: Destination): ItemDecoder {
  return sizedItems((bytes) => {
    const journal = decode(storedJournal, bytes);
    if (
      journal.floor > keys.revision ||
      !keys.past.restoreJournal({ ...journal, prefix: Uint8Array.from(journal.prefix) })
    )
      throw new CorruptError("the deployed prefixes in the snapshot are out of order");
  });
}

export function captureSkips({ keys }: StoreState): SectionWriter {
  return listOf(keys.past.skips, storedSkip.write);
}

export function restoreSkips({ state: { keys } }: Destination): ItemDecoder {
  return fixedItems(2 * 8, (reader) => (keys.past.skips = [...keys.past.skips, storedSkip.read(reader)]));
}
