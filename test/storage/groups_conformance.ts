/** Conformance tests for multiple groups in one storage, which every implementation must pass. */
import { describe, expect } from "bun:test";
import type { Entry, GroupId } from "../../src/raft/mod.ts";
import type { Storage } from "../../src/storage/mod.ts";
import { checkIn, type World } from "./conformance.ts";
import { entriesOf, threeVoters, writeOf } from "./writes.ts";

/** The first groups, one whose places are the last that fit into integers of JavaScript, the one after it, and the last that has places. */
const ids: readonly GroupId[] = [0, 1, 2, 8176, 8177, 2 ** 23 - 2 ** 4];

function entriesIn(storage: Storage, group: GroupId, to: number): readonly Entry[] {
  return storage.reader(group).entries({ from: 1, to, bytesMax: Infinity });
}

/** Writes as many entries to each group as it has a place in `ids`, and one more. */
function fill(storage: Storage): void {
  storage.loadAll(ids.map((group) => ({ group, bootstrap: threeVoters })));
  storage.persist(
    ids.map((group, at) => {
      const entries = entriesOf({ from: 1, to: at + 1, term: at + 1 });
      return { ...writeOf(1, { hardState: { term: at + 1, vote: 1 }, entries }), group };
    }),
  );
}

export function groupsConformance(name: string, open: () => World): void {
  const check = checkIn(open);

  describe(`${name}: multiple groups`, () => {
    check("each group has its own log, vote and boot count", (world) => {
      expect(world.storage.storedGroups()).toEqual({ groups: [], droppedAt: 0 });
      fill(world.storage);
      world.settle();
      world.restart();
      expect(world.storage.storedGroups().groups).toEqual(ids);
      const restored = world.storage.loadAll(ids.map((group) => ({ group, bootstrap: threeVoters })));
      for (const [at, group] of ids.entries()) {
        expect(restored[at]).toMatchObject({ hardState: { term: at + 1, vote: 1 }, boot: 2, lastIndex: at + 1 });
        expect(entriesIn(world.storage, group, at + 1)).toEqual(entriesOf({ from: 1, to: at + 1, term: at + 1 }));
      }
    });

    check("truncating one group's log does not affect other groups", (world) => {
      fill(world.storage);
      world.storage.persist([{ ...writeOf(2, { truncateFrom: 1 }), group: 2 }]);
      world.settle();
      world.restart();
      const restored = world.storage.loadAll(ids.map((group) => ({ group, bootstrap: threeVoters })));
      expect(restored.map(({ lastIndex }) => lastIndex)).toEqual([1, 2, 0, 4, 5, 6]);
    });

    check("dropping a group deletes its state and records the index of the drop", (world) => {
      fill(world.storage);
      let done = 0;
      world.storage.drop([1, 8177], 77, () => done++);
      world.settle();
      expect(done).toBe(1);
      world.restart();
      expect(world.storage.storedGroups()).toEqual({
        groups: ids.filter((id) => id !== 1 && id !== 8177),
        droppedAt: 77,
      });
      const [first, second] = world.storage.loadAll([0, 1].map((group) => ({ group, bootstrap: threeVoters })));
      expect(first).toMatchObject({ boot: 2, lastIndex: 1 });
      expect(second).toMatchObject({ boot: 1, lastIndex: 0, hardState: { term: 0, vote: null } });
    });

    check("dropping a group does not disturb writes of other groups", (world) => {
      fill(world.storage);
      const confirmed: string[] = [];
      world.storage.onPersisted = (group, seq) => confirmed.push(`${group}:${seq}`);
      world.storage.persist([{ ...writeOf(2, { entries: entriesOf({ from: 2, to: 2, term: 1 }) }), group: 0 }]);
      world.storage.drop([1], 5, () => undefined);
      world.storage.persist([{ ...writeOf(3, { entries: entriesOf({ from: 3, to: 3, term: 1 }) }), group: 0 }]);
      world.settle();
      expect(confirmed.filter((write) => write.startsWith("0:") && write !== "0:1")).toEqual(["0:2", "0:3"]);
    });
  });
}
