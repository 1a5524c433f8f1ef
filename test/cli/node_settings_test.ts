/** `proa node start`: the defaults in the help match the defaults of a node. */
import { expect, test } from "bun:test";
import { nodeSettings } from "../../cli/config/node_settings.ts";
import { byteSize, duration } from "../../cli/parser/values.ts";
import { defaultLimits } from "../../src/store/groups/mod.ts";

test("the defaults shown in help match the defaults of a node", () => {
  const { electionTimeout, heartbeat, snapshotEntries, snapshotSize } = nodeSettings;
  expect(duration(electionTimeout.option.defaultText ?? "")).toBe(defaultLimits.electionTimeoutMs);
  expect(duration(heartbeat.option.defaultText ?? "")).toBe(defaultLimits.heartbeatMs);
  expect(Number(snapshotEntries.option.defaultText)).toBe(defaultLimits.snapshotEntries);
  expect(byteSize(snapshotSize.option.defaultText ?? "")).toBe(defaultLimits.snapshotSizeBytes);
});
