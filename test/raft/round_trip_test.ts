/** The round-trip time that a leader measures with heartbeats, including on links slower than the heartbeat interval. */
import { expect, test } from "bun:test";
import { assert } from "../../src/lib/assert.ts";
import { Solo } from "./solo.ts";

interface Sent {
  readonly round: number;
  readonly at: number;
}

/** A leader whose heartbeats to node 2 are answered after `delayMs`, but for those of which `isLost` is true. */
function roundTrips(delayMs: number, isLost: (round: number) => boolean = () => false): readonly (number | null)[] {
  const solo = new Solo();
  solo.lead();
  let underWay: Sent[] = [];
  const measured: (number | null)[] = [];
  for (let passed = 0; passed < 900; passed += 10) {
    solo.tick(10);
    solo.step({ kind: "HeartbeatResponse", ...solo.from(3, 1), session: 2, boot: 1, round: 0 }); // keeps it in office
    for (const message of solo.take())
      if (message.kind === "Heartbeat" && message.to === 2) underWay.push({ round: message.round, at: solo.now });
    for (const { round } of underWay.filter(({ at }) => at + delayMs <= solo.now))
      if (!isLost(round)) solo.step({ kind: "HeartbeatResponse", ...solo.from(2, 1), session: 1, boot: 1, round });
    underWay = underWay.filter(({ at }) => at + delayMs > solo.now);
    const { role } = solo.raft.view;
    assert(role.kind === "leader", "it has lost leadership");
    measured.push(role.progress.get(2)?.rttMs ?? null);
  }
  return measured;
}

test("a round-trip time longer than the heartbeat interval is measured correctly", () => {
  expect(roundTrips(30).at(-1)).toBe(30);
  expect(roundTrips(250).at(-1)).toBe(250);
});

test("lost heartbeats do not inflate the round-trip time", () => {
  const measured = new Set(roundTrips(30, (round) => round % 3 === 0));
  expect([...measured]).toEqual([null, 30]);
});
