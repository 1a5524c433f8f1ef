/** The payload of a Copy message: the request for one value or entry of a group, or the response to it. */
import { type Codec, fields, oneOf, rest, u32, u53, type ValueOf, variants } from "../lib/codec.ts";
import type { EntryKind } from "../raft/mod.ts";

/**
 * Identifies bytes on every replica, wherever it stores them. The revision tells apart the values that share a length
 * and a checksum. Index and term determine an entry (§5.3).
 */
const item = variants(
  {
    value: [1, { revision: u53, length: u32, checksum: u32 }],
    entry: [2, { index: u53, term: u53 }],
  },
  (number) => `unknown kind of copy ${number}`,
);

export type CopyItem = ValueOf<typeof item>;

/**
 * - `request`: the sender needs the item.
 * - `copy`: `bytes` are the value, or the payload of the entry.
 * - `corrupt`: the sender's copy is corrupt too. For an entry, `bytes` may be its corrupt payload.
 * - `behind`: the sender does not have the item yet.
 * - `compacted`: the sender has dropped the item.
 */
const status = oneOf(["request", "copy", "corrupt", "behind", "compacted"], "unknown status of a copy");
const entryKind: Codec<EntryKind> = oneOf(["commands", "noop", "membership"], "unknown kind of entry");

/** `entryKind` matters only in the `copy` of an entry. */
export const copyPayload = fields({ status, item, entryKind, bytes: rest });

export type CopyPayload = ValueOf<typeof copyPayload>;
