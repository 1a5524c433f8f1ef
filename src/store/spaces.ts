/**
 * The directory of a cluster's spaces other than `default`, stored in the `default` space's store. It is immutable:
 * each change produces a new directory with the next revision.
 */
import { unreachable } from "../lib/assert.ts";
import type { ByteReader } from "../lib/byte_reader.ts";
import { crc32 } from "../lib/checksum.ts";
import { encode, fields, list as listOf, readToEnd, u32, u53 } from "../lib/codec.ts";
import { CorruptError } from "../lib/errors.ts";
import { SortedMap } from "../lib/sorted_map.ts";
import type { GroupId, NodeId } from "../raft/mod.ts";
import { defaultSpace, type Space, type SpaceChange, type SpaceRejection, storedSpace } from "../wire/mod.ts";

/**
 * Each space costs its hosts memory, a log and a store. The limit decides which changes take effect, so it must be the
 * same on every node.
 */
export const spacesMax = 4_000;

const directory = fields({ revision: u53, nextId: u32, list: listOf(u32, storedSpace) });

export class Spaces {
  static readonly none = Spaces.of(0, 1, []);

  /** Built lazily. */
  private listed: readonly Space[] | undefined;
  private checksum: number | undefined;

  private constructor(
    /** Increases by one with each change. */
    readonly revision: number,
    /** The id of the next space. Ids only increase, so a lower id that is not listed was removed. */
    readonly nextId: GroupId,
    private readonly ids: SortedMap<GroupId, Space>,
    private readonly names: SortedMap<string, Space>,
  ) {}

  private static of(revision: number, nextId: GroupId, list: readonly Space[]): Spaces {
    const ids = SortedMap.of(list.map((space) => [space.id, space]));
    return new Spaces(revision, nextId, ids, SortedMap.of(list.map((space) => [space.name, space])));
  }

  /** In the order of their ids. */
  get list(): readonly Space[] {
    return (this.listed ??= [...this.ids.values()]);
  }

  named(name: string): Space | null {
    return this.names.get(name) ?? null;
  }

  byId(id: GroupId): Space | null {
    return this.ids.get(id) ?? null;
  }

  /** How many spaces were ever removed. */
  get removedCount(): number {
    return this.nextId - 1 - this.ids.size;
  }

  /** Whether the space with this id was removed. Ids are never reused. */
  wasRemoved(id: GroupId): boolean {
    return id > 0 && id < this.nextId && this.byId(id) === null;
  }

  /** The directory after `change`, or the reason why the change is rejected. */
  after(change: SpaceChange): Spaces | SpaceRejection {
    const { nextId, ids, names } = this;
    const revision = this.revision + 1;
    if (change.kind === "create") {
      const { name, founders, voters, quotaBytes } = change;
      if (name === defaultSpace || this.named(name) !== null) return { reason: "exists", name };
      if (ids.size >= spacesMax) return { reason: "tooMany", name: `${spacesMax} spaces` };
      const created = { id: nextId, name, founders, voters, quotaBytes };
      return new Spaces(revision, nextId + 1, ids.with(nextId, created), names.with(name, created));
    }
    const space = this.byId(change.id);
    if (space === null) return { reason: "noSpace", name: `${change.id}` };
    switch (change.kind) {
      case "change": {
        const { voters = space.voters, quotaBytes = space.quotaBytes } = change;
        const changed = { ...space, voters, quotaBytes };
        return new Spaces(revision, nextId, ids.with(space.id, changed), names.with(space.name, changed));
      }
      case "remove":
        return new Spaces(revision, nextId, ids.without(space.id), names.without(space.name));
      default:
        return unreachable(change);
    }
  }

  /** The directory for a new cluster of `founders`: the spaces that `isKept` selects, each hosted by all nodes. */
  forNewCluster(founders: readonly NodeId[], isKept: (space: Space) => boolean): Spaces {
    if (this.list.length === 0) return this;
    const list = this.list.filter(isKept).map((space) => ({ ...space, founders, voters: null }));
    return Spaces.of(this.revision + 1, this.nextId, list);
  }

  encode(): Uint8Array {
    return encode(directory, this);
  }

  /** The inverse of {@link encode}. Throws {@link CorruptError}. */
  static decode(reader: ByteReader): Spaces {
    const { revision, nextId, list } = readToEnd(directory, reader);
    if (list.some(({ id }, at) => id <= (list[at - 1]?.id ?? 0) || id >= nextId))
      throw new CorruptError("invalid space id");
    return revision === 0 ? Spaces.none : Spaces.of(revision, nextId, list);
  }

  /** The contribution to the state hash. Empty until the first space is created. */
  hashNumbers(): readonly number[] {
    return this.revision === 0 ? [] : [this.revision, (this.checksum ??= crc32(this.encode()))];
  }
}
