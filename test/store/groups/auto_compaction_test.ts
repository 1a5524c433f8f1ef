/** The switch for automatic compaction. */
import { expect, test } from "bun:test";
import { Store } from "../../../src/store/mod.ts";
import { defaultLimits } from "../../../src/store/groups/mod.ts";
import { StoreMachine } from "../../../src/store/groups/store_machine.ts";
import { apply, put } from "../driver.ts";

test("a leader proposes a compaction only if automatic compaction is on", () => {
  for (const autoCompaction of [true, false]) {
    const store = new Store();
    apply(store, { kind: "set", settings: { history_revisions: 1 } }, put("a", "1"), put("a", "2"), put("a", "3"));
    const proposed: unknown[] = [];
    const machine = new StoreMachine(
      store,
      { ...defaultLimits, autoCompaction },
      { now: () => 0, wallTime: () => 0, clusterLevel: () => 0, propose: (request) => void proposed.push(request) },
    );
    machine.onAppliedAsLeader(0);
    expect(proposed).toHaveLength(autoCompaction ? 1 : 0);
  }
});
