/** Creates, moves and removes spaces, on some or all machines, while clients use them. */
import { featureLevels, type SpaceChange, writeLevel, writeRecordChanges, writeSpaceChange } from "../../wire/mod.ts";
import { happens, shuffled } from "../run/random_draws.ts";
import type { Faults } from "./fault.ts";

/** The most spaces at a time, besides `default`. */
const spacesMax = 3;

export const spaceFaults = {
  spaces: ({ cluster, random, intervalMs, repeat }) => {
    let createdCount = 0;
    repeat(intervalMs, () => {
      const { leader } = cluster;
      const { voters } = leader?.state.membership ?? { voters: [] };
      const shouldCreate = happens(random, 0.6);
      const founders = shuffled(random, voters)
        .slice(0, happens(random, 0.5) ? voters.length : random.integer(1, voters.length))
        .sort((a, b) => a - b);
      const draw = random.next();
      const pinned = happens(random, 0.4) ? founders : null;
      const shouldMove = happens(random, 0.6);
      leader?.propose((writer, node) => {
        const { list } = node.spaces;
        const old = list[Math.floor(draw * list.length)];
        const change: SpaceChange =
          old === undefined || (shouldCreate && list.length < spacesMax)
            ? { kind: "create", name: `s${++createdCount}`, founders, voters: pinned, quotaBytes: 0 }
            : shouldMove
              ? { kind: "change", id: old.id, voters: pinned }
              : { kind: "remove", id: old.id };
        writeLevel(writer, featureLevels.records);
        writeSpaceChange(writer, change);
        // Cluster records take the same path through logs and images; the state hash checks them.
        writeRecordChanges(writer, [{ name: `sim/${list.length}`, value: shouldCreate ? String(createdCount) : null }]);
        return 3;
      });
    });
  },
} satisfies Faults;
