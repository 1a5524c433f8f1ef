/**
 * The encoding of changes to the directory of spaces, which is stored in the log of the `default` group. Each change
 * creates, modifies or removes one space. The effect of a change is defined elsewhere.
 */
import {
  bool,
  checked,
  type Codec,
  codec,
  fields,
  flagged,
  flags,
  u32,
  u53,
  type ValueOf,
  variants,
} from "../lib/codec.ts";
import { isSpaceName } from "../lib/space_name.ts";
import type { NodeId } from "../raft/mod.ts";
import { nodeIds, rejection, shortText } from "./common_fields.ts";

/** Strictly ascending, as a configuration requires. */
const voterIds = checked(nodeIds, (ids) => {
  if (ids.length === 0) return "a space without voters";
  return ids.every((id, position) => id > (ids[position - 1] ?? 0)) ? null : "ids of nodes that do not ascend from 1";
});

const desiredVoters = codec<readonly NodeId[] | null>(
  (writer, voters) => {
    bool.write(writer, voters !== null);
    if (voters !== null) voterIds.write(writer, voters);
  },
  (reader) => (bool.read(reader) ? voterIds.read(reader) : null),
);

const newSpace = {
  name: checked(shortText, (name) => (isSpaceName(name) ? null : "an invalid space name")),
  /** The voters of its initial configuration, so that every node creates the group identically. */
  founders: voterIds,
  /** The desired voters; null to track the voters of `default`. */
  voters: desiredVoters,
  /** The size of its keys and values beyond which it rejects more; 0 for no limit. */
  quotaBytes: u53,
};

/** A separate store within the cluster, replicated by its own Raft group. The group's id is never reused. */
export type Space = ValueOf<typeof storedSpace>;
export const storedSpace = fields({ id: u32, ...newSpace });

export type SpaceChange = ValueOf<typeof spaceChange>;
export const spaceChange = variants(
  {
    create: [1, newSpace],
    /** Omitted fields are unchanged. */
    change: [
      2,
      { id: u32, flags, voters: flagged(1, desiredVoters, undefined), quotaBytes: flagged(2, u53, undefined) },
    ],
    remove: [3, { id: u32 }],
  },
  (operation) => `unknown operation ${operation} on spaces`,
);

/** The result body of a creation. */
export const createdSpace = fields({ id: u32 });

/** Why a change to the directory was rejected. `noSpace`: no space with this id exists, or it was removed. */
export interface SpaceRejection {
  readonly reason: "exists" | "noSpace" | "tooMany";
  readonly name: string;
}
export const spaceRejection = rejection as Codec<SpaceRejection>;
