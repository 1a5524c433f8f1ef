/** The history is dropped for a disk or memory alarm only if that clears the alarm, and only as far as needed. */
import { expect, test } from "bun:test";
import { DiskHistoryLimit } from "../../../src/server/health/alarm_history.ts";
import { PolicyCluster, team } from "../../service/policy_cluster.ts";
import { del, encodeCommands, put } from "../../store/driver.ts";
import { alarmsOf, monitor } from "./monitored_cluster.ts";

const mebibyte = 2 ** 20;
const valueBytes = 100_000;
const value = "v".repeat(valueBytes);
const spaces = [0, team];

/** Each of two spaces has ten old versions. Node 1 leads the first space, node 2 the second, and node 3 neither. */
function scene() {
  const cluster = new PolicyCluster({ heartbeatMs: 300 });
  const write = (group: number, command): void => {
    const leader = cluster.node(group + 1);
    leader.write(
      group,
      { commands: encodeCommands([command]), count: 1, stamp: leader.rules(0).stamp },
      () => undefined,
    );
    cluster.advance(50);
  };
  for (const group of spaces) for (let version = 0; version < 11; version++) write(group, put("key", value));
  const machines = [0, 1, 2, 3].map(() => ({ free: () => 1e10, limit: 1e9, resident: () => 0 }));
  const log: string[] = [];
  for (const id of [1, 2, 3])
    monitor(cluster, id, {
      freeBytes: () => machines[id].free(),
      readMemoryLimit: () => machines[id].limit,
      residentBytes: () => machines[id].resident(),
      logger: { log: (_level, text) => void (id === 1 && log.push(text)) },
    });
  const held = (name: "history" | "data", id = 3): number =>
    spaces.reduce((sum, group) => sum + cluster.node(id).storeOf(group).memory[name], 0);
  /** Raises the disk alarm of a node, which then lacks `bytes`. Dropped versions return their space after `delayMs`. */
  const fillDisk = (id: number, bytes: number, delayMs = 1500): void => {
    const stored = (): number => held("history", id) + held("data", id);
    const [before, samples] = [stored(), [{ at: -Infinity, bytes: stored() }]];
    machines[id].free = () => {
      const now = cluster.clockOf(id).now();
      if (alarmsOf(cluster, id).length === 0 && samples.length === 1) return 0;
      samples.push({ at: now, bytes: stored() });
      return 144 * mebibyte - bytes + 2 * before - samples.findLast(({ at }) => at <= now - delayMs).bytes;
    };
  };
  const versions = (): readonly number[] =>
    spaces.map((group) => Math.floor(cluster.node(1).storeOf(group).memory.history / valueBytes));
  return { cluster, machines, log, write, held, fillDisk, versions };
}

for (const [role, id] of Object.entries({ leader: 1, follower: 3 })) {
  test(`the history outlasts a disk alarm of a ${role} that it cannot clear`, () => {
    const { cluster, log, fillDisk, versions } = scene();
    fillDisk(id, 5e6);
    cluster.advance(40_000);
    expect([alarmsOf(cluster, 1), versions()]).toEqual([[`NOSPACE ${id}`], [10, 10]]);
    expect(log.slice(1)).toEqual([`history kept: dropping it would not clear the NOSPACE alarm of node ${id}`]);
  });

  test(`two spaces that clear the disk alarm of a ${role} only together drop no more than it needs`, () => {
    const { cluster, fillDisk, versions } = scene();
    fillDisk(id, 2.4e6);
    cluster.advance(40_000);
    expect([alarmsOf(cluster, 1), versions()]).toEqual([[], [3, 3]]);
  });
}

test("deleting keys clears a disk alarm that the history alone cannot clear", () => {
  const { cluster, write, fillDisk, versions } = scene();
  const keys = Array.from({ length: 10 }, (_, at) => `big/${at}`);
  for (const key of keys) write(0, put(key, value));
  fillDisk(3, 5e6);
  cluster.advance(10_000);
  expect(versions()).toEqual([10, 10]);
  for (const key of keys) write(0, del(key));
  cluster.advance(10_000);
  expect([alarmsOf(cluster, 1), versions()]).toEqual([[], [1, 1]]);
});

test("the history stays while another program is still filling the disk", () => {
  const { cluster, machines, held, versions } = scene();
  let free = 0;
  machines[3].free = () => free;
  cluster.advance(1000);
  for (free = 144 * mebibyte + held("history"); free > 130 * mebibyte; free -= 500_000) cluster.advance(1000);
  expect([alarmsOf(cluster, 1), versions()]).toEqual([["NOSPACE 3"], [10, 10]]);
});

test("a memory alarm costs history only if that clears it", () => {
  const outcome = (otherBytes: number) => {
    const { cluster, machines, held, versions } = scene();
    Object.assign(machines[3], { limit: 2e7, resident: () => otherBytes + 1.35 * held("history") });
    cluster.advance(20_000);
    return [alarmsOf(cluster, 1), versions()];
  };
  expect(outcome(1.7e7)).toEqual([["NOMEMORY 3"], [10, 10]]);
  expect(outcome(1.5e7)).toEqual([[], [1, 1]]);
});

test("a memory limit below the size of the keys costs no history", () => {
  const { cluster, machines, versions } = scene();
  machines[3].limit = 600_000;
  cluster.advance(20_000);
  expect([alarmsOf(cluster, 1), versions()]).toEqual([["NOMEMORY 3"], [10, 10]]);
});

test("only the segments that the history holds count for a lack of inodes", () => {
  const segments = { all: () => Array.from({ length: 20 }) };
  const limitFor = (inodes: number, pinnedHistory: number): number => {
    const store = {
      memory: { history: 1000, pinnedHistory, segments: 2000 },
      files: { large: { storage: { segments } } },
    };
    const limit = new DiskHistoryLimit();
    const shortage = { bytes: -1, inodes, freesSegments: true, freesSnapshots: true };
    for (const now of [0, 3000]) limit.observe(now, [shortage], [store]);
    return limit.bytesMax;
  };
  expect([limitFor(4, 0), limitFor(11, 0), limitFor(4, 1000)]).toEqual([600, Infinity, Infinity]);
});
