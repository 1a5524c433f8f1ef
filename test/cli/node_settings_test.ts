/** `proa node start`: the defaults in the help match the defaults of a node. */
import { expect, test } from "bun:test";
import { nodeSettings } from "../../src/server/node_settings.ts";
import { byteSize, duration } from "../../cli/parser/values.ts";
import { defaultLimits } from "../../src/store/groups/mod.ts";

test("the defaults shown in help match the defaults of a node", () => {
  const { electionTimeout, heartbeat, snapshotEntries, snapshotSize } = nodeSettings;
  expect(duration(electionTimeout.defaultText)).toBe(defaultLimits.electionTimeoutMs);
  expect(duration(heartbeat.defaultText)).toBe(defaultLimits.heartbeatMs);
  expect(Number(snapshotEntries.defaultText)).toBe(defaultLimits.snapshotEntries);
  expect(byteSize(snapshotSize.defaultText)).toBe(defaultLimits.snapshotSizeBytes);
});
