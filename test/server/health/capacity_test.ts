/** What the cache, the history and the alarms do as memory and disk run out. */
import { expect, test } from "bun:test";
import { Capacity } from "../../../src/server/health/capacity.ts";
import { OrderCache, ValueCache } from "../../../src/store/mod.ts";
import { DiskStore } from "../../store/disk_store.ts";
import { compact, del, put } from "../../store/driver.ts";
import { TestCluster } from "../../store/groups/cluster.ts";
import { combinations } from "../../storage/combinations.ts";
import { MemoryDisk } from "../../storage/memory_disk.ts";
import { Holdings } from "../../../src/lib/memory/mod.ts";

const mebibyte = 2 ** 20;

const clock = { now: () => 0, defer() {} };

const unmeasuredDisk = {
  measure: () => null,
  usage: () => ({ log: 0, snapshots: 0, partialSnapshots: 0 }),
  ensureReserve() {},
  shrinkReserveIfFull() {},
};

/** The capacity of a node with 1 GB of memory and no measured disk, unless `options` overrides that. */
function capacityWith(node, options): Capacity {
  const memory = { cache: new ValueCache(), readMemoryLimit: () => 1e9, residentBytes: () => 0, collectGarbage() {} };
  return new Capacity(node, { disk: unmeasuredDisk, shrinkLog() {}, ...memory, ...options });
}

const nodeWith = (store) => ({
  id: 1,
  hostedGroups: [0],
  snapshottingGroups: [],
  orders: new OrderCache(clock.now),
  storeOf: () => store,
  compactLog: () => false,
});

/** A store on a machine whose resident memory is the cache and `otherBytes`. A limit of 1,000,000 allows 296,296 bytes. */
class Machine {
  limit = 1e6;
  otherBytes = 0;
  diskBytes = 1024 * mebibyte;
  snapshotBytes = 0;
  compactions = 0;
  collections = 0;
  discards = 0;
  readonly capacity: Capacity;
  readonly orders = new OrderCache(clock.now);

  constructor(readonly subject = new DiskStore()) {
    const { store, cache, segments } = subject;
    const node = { ...nodeWith(store), orders: this.orders, compactLog: () => ++this.compactions > 0 };
    this.capacity = new Capacity(node, {
      cache,
      clock,
      disk: {
        ...unmeasuredDisk,
        measure: () => ({ available: this.diskBytes - segments.bytes - this.snapshotBytes, size: 1024 * mebibyte }),
        usage: () => ({ log: 0, snapshots: this.snapshotBytes, partialSnapshots: 0 }),
      },
      shrinkLog() {},
      readMemoryLimit: () => this.limit,
      residentBytes: () => this.otherBytes + cache.bytes + this.orders.bytes,
      collectGarbage: () => this.collections++,
      discardCode: () => void this.discards++,
    });
    this.measure();
  }

  /** Returns the causes of the alarms. */
  measure(): readonly string[] {
    this.capacity.memory.limitBytes = this.limit;
    this.capacity.measure();
    return this.capacity.alarms.map(({ cause }) => cause);
  }

  fill(count: number, valueBytes: number, keyOf = (at: number) => `key/${at}`): this {
    for (let at = 0; at < count; at++) this.subject.apply(put(keyOf(at), "v".repeat(valueBytes)));
    return this;
  }
}

test("orders by creation take their memory from the cache of values, and yield it without an alarm", () => {
  const machine = new Machine();
  const { orders, subject } = machine;
  const valueBytesMax = subject.cache.bytesMax;
  const keep = (bytes: number): boolean => orders.keep({ name: "", size: 0, onDropped() {} }, bytes);
  expect([keep(70_000), keep(10_000)]).toEqual([true, false]);
  expect([machine.measure(), valueBytesMax - subject.cache.bytesMax]).toEqual([[], 70_000]);
  machine.otherBytes = 800_000;
  expect([machine.measure(), orders.bytes, machine.measure()]).toEqual([[], 0, []]);
});

test("the memory alarm counts keys and the index, but no value that can be evicted", () => {
  const machine = new Machine().fill(100, 20_000);
  expect([machine.measure(), machine.subject.cache.bytes < 240_000]).toEqual([[], true]);
  expect(machine.fill(1650, 20).measure()).toEqual(["data_too_large"]); // only with 20 bytes for each large value
  expect(machine.capacity.alarms[0].message).not.toContain("upgrade");
});

test("during the memory alarm, garbage is collected once after the store has dropped its responses", () => {
  const machine = new Machine();
  const write = (seq: number) =>
    machine.subject.apply({ kind: "once", id: { session: "s", born: 0, seq }, commands: [del("none")] });
  for (let seq = 1; seq <= 300; seq++) write(seq);
  machine.otherBytes = 900_000;
  expect([...machine.measure(), ...machine.measure(), machine.collections]).toEqual([
    "process_too_large",
    "process_too_large",
    1,
  ]);
  machine.subject.apply({ kind: "set", settings: { request_bytes: 1024 } });
  write(301);
  machine.measure();
  machine.measure();
  expect(machine.collections).toBe(2);
});

test("under large requests, garbage and then compiled code are freed before the process reaches its limit", () => {
  const freedAt = (otherBytes: number): readonly number[] => {
    const machine = new Machine();
    const work = { usedBytes: 200_000, peakBytes: 200_000 };
    machine.otherBytes = 880_000;
    machine.capacity.memory.makeRoomFor(work);
    machine.collections = 0;
    machine.otherBytes = otherBytes;
    machine.capacity.memory.makeRoomFor(work);
    return [machine.collections, machine.discards];
  };
  expect([915_000, 930_000].map(freedAt)).toEqual([
    [0, 0],
    [1, 1],
  ]);
});

test("near the limit, what a large request leaves is collected before the next one begins", () => {
  const machine = new Machine();
  const work = { usedBytes: 200_000, peakBytes: 200_000 };
  machine.otherBytes = 1_000_000;
  machine.capacity.memory.makeRoomFor(work);
  const collections = [200_000, 0, 0, 200_000].map((usedBytes) => {
    work.usedBytes = usedBytes;
    machine.capacity.memory.makeRoomFor(work);
    return machine.collections;
  });
  expect(collections).toEqual([1, 2, 2, 2]);
});

test("a shrinking cache postpones a collection only while the process is within its limit", () => {
  const machine = new Machine();
  Object.defineProperty(machine.capacity.memory, "isCacheShrinking", { value: true });
  const states = [950_000, 1_100_000].map((otherBytes) => {
    machine.otherBytes = otherBytes;
    machine.measure();
    return [machine.collections, machine.capacity.memory.isAboveLimit];
  });
  expect(states).toEqual([
    [0, false],
    [1, true],
  ]);
});

test("what large requests leave behind raises the alarm only if it is too much, or stays", () => {
  const measurementsUntilAlarm = (otherBytes: number): number => {
    const machine = new Machine();
    const work = { usedBytes: 0, peakBytes: 20_000 };
    machine.capacity.memory.makeRoomFor(work);
    machine.measure();
    work.peakBytes = 0;
    machine.otherBytes = otherBytes;
    return Array.from({ length: 200 }, () => machine.measure().length).indexOf(1) + 1;
  };
  expect([910_000, 980_000].map(measurementsUntilAlarm)).toEqual([120, 1]);
});

test("below feature level 7 every value counts, and the alarm names the upgrade", () => {
  const machine = new Machine(new DiskStore(new MemoryDisk(false))).fill(20, 20_000);
  expect(machine.measure()).toEqual(["data_too_large"]);
  expect(machine.capacity.alarms[0].message).toContain("proa cluster upgrade");
  machine.subject.store.onLevel(7);
  expect(machine.measure()).toEqual([]);
});

test("the cache yields to other memory and to a lower limit before any alarm, and then recovers", () => {
  const machine = new Machine().fill(100, 5000);
  const { cache } = machine.subject;
  machine.measure();
  const full = cache.bytesMax;
  machine.otherBytes = 680_000;
  expect([machine.measure(), machine.measure(), cache.bytesMax, cache.bytes]).toEqual([[], [], 40_000, 40_000]);
  machine.otherBytes = 860_000;
  expect([machine.measure(), machine.measure()]).toEqual([[], ["process_too_large"]]);
  machine.otherBytes = 300_000;
  expect([machine.measure(), cache.bytesMax]).toEqual([[], full]);
  machine.fill(100, 5000).limit = 550_000;
  expect([machine.measure(), machine.measure(), cache.bytes < 100_000]).toEqual([[], [], true]);
});

test("low memory does not compact old versions whose large values can be evicted to disk", () => {
  const machine = new Machine().fill(100, 20_000, () => "key");
  const { store } = machine.subject;
  machine.measure();
  expect(store.compactionDue({ bytesMax: machine.capacity.room().historyBytesMax })).toBe(null);
  machine.subject.apply(compact(store.compactionDue({ bytesMax: 50 * 84 })));
  expect(store.memory).toMatchObject({ pinnedHistory: 45 * 84, history: 45 * 20_084, evictable: 46 * 20_000 });
  expect(machine.subject.restarted(machine.subject.checkpoint()).store.memory.pinnedHistory).toBe(45 * 84);
});

test("the keys of a snapshot count while it is loading", () => {
  const { subject } = new Machine().fill(2000, 1);
  const image = subject.drain(subject.store.image());
  const machine = new Machine();
  machine.subject.store.restore(subject.store.appliedIndex).push(image.subarray(0, 0.48 * image.length));
  expect(machine.subject.store.memory.keyCount).toBeGreaterThan(1000);
  expect([machine.measure(), machine.subject.cache.bytesMax < 77_000]).toEqual([["data_too_large"], true]);
});

test("the disk keeps room for a snapshot from the leader, which raises no alarm when it arrives", () => {
  const machine = new Machine().fill(100, 50_000);
  machine.diskBytes = 128 * mebibyte + 10.1e6;
  expect(machine.measure()).toEqual([]);
  machine.snapshotBytes = 5e6;
  expect(machine.measure()).toEqual([]);
  machine.diskBytes -= 200_000;
  expect(machine.measure()).toEqual(["disk_low"]);
  machine.snapshotBytes = 0;
  machine.diskBytes = 5e6 + 2 * mebibyte;
  expect(machine.capacity.disk.hasRoomForSnapshot(0)).toBe(true);
});

test("on a full disk, neither the reclaimer nor an eviction writes a value", () => {
  const machine = new Machine().fill(2000, 100);
  const { subject, capacity } = machine;
  subject.checkpoint();
  for (let at = 0; at < 2000; at++) if (at % 4 !== 0) subject.apply(del(`key/${at}`));
  subject.apply(compact(subject.store.revision));
  machine.measure();
  machine.fill(500, 250, (at) => `key/${4 * at}`).measure();
  machine.diskBytes = subject.segments.bytes + mebibyte;
  machine.limit *= 0.97;
  const reclaimed = (): number => {
    const before = subject.segments.bytes;
    machine.measure();
    capacity.disk.reclaim();
    subject.reclaim();
    return subject.segments.bytes - before;
  };
  expect([subject.store.memory.dirty > 0, reclaimed()]).toEqual([true, 0]);
  machine.diskBytes += 10 * mebibyte;
  expect(reclaimed()).toBeGreaterThan(0);
});

test("the reclaimer writes no value to a disk that was filled after the last measurement", () => {
  const machine = new Machine().fill(2000, 100);
  const { subject } = machine;
  subject.checkpoint();
  machine.measure();
  const { bytes } = subject.segments;
  machine.diskBytes = bytes + mebibyte;
  for (let at = 0; at < 2000; at++) if (at % 4 !== 0) subject.apply(del(`key/${at}`));
  subject.apply(compact(subject.store.revision));
  subject.reclaim();
  expect(subject.segments.bytes).toBe(bytes);
});

test("garbage that cannot be reclaimed starts one snapshot on a nearly full disk, and no further one", () => {
  const machine = new Machine().fill(1, 100);
  machine.subject.segments.append("values", new Uint8Array(17 * mebibyte));
  machine.diskBytes = 200 * mebibyte;
  for (let second = 0; second < 5; second++) {
    machine.measure();
    machine.capacity.disk.reclaim();
  }
  expect(machine.compactions).toBe(1);
});

test("an early compaction also drops the entries that trail a current snapshot", () => {
  const cluster = new TestCluster({ nodes: 1, limits: { snapshotEntries: 10 } });
  const node = cluster.leader();
  const { log } = node.inspect(0);
  while (node.status(0).snapshot_index !== log.lastIndex) {
    cluster.put(node, "key", "value");
    cluster.settle();
  }
  expect(node.compactLog(0)).toBe(true);
  cluster.settle();
  expect([log.compacted.index, node.compactLog(0)]).toEqual([log.lastIndex, false]);
});

test("garbage is collected before resident memory raises the alarm, once for each step of growth", () => {
  const process = { live: 0, garbage: 0, collections: 0 };
  const capacity = capacityWith(new TestCluster({ nodes: 1 }).leader(), {
    residentBytes: () => process.live + process.garbage,
    collectGarbage: () => Object.assign(process, { garbage: 0, collections: process.collections + 1 }),
  });
  const measure = (live: number, garbage: number) => {
    Object.assign(process, { live, garbage });
    capacity.measure();
    return [process.collections, capacity.alarms.length];
  };
  expect(measure(5e8, 2e8)).toEqual([0, 0]);
  expect(measure(8e8, 1e8)).toEqual([1, 0]);
  expect(measure(8e8, 1e7)).toEqual([1, 0]);
  expect(measure(8.4e8, 0)).toEqual([2, 0]);
  expect(measure(8.4e8, 2e7)).toEqual([3, 0]);
  expect(measure(9e8, 0)).toEqual([4, 1]);
  expect(measure(9e8, 0)).toEqual([4, 1]);
});

test("recent work raises no alarm, and a small node discards its compiled code before it raises one", () => {
  const process = { resident: 0, discards: 0 };
  const { memory } = new DiskStore().store;
  const capacity = capacityWith(nodeWith({ memory: { ...memory, responses: 2e7 } }), {
    readMemoryLimit: () => 2e8,
    residentBytes: () => process.resident,
    discardCode: () => ++process.discards === 1,
  });
  const measure = (resident: number, peakBytes: number) => {
    capacity.memory.makeRoomFor({ usedBytes: 0, peakBytes });
    process.resident = resident;
    capacity.measure();
    process.resident = 0;
    return [process.discards, capacity.alarms.length];
  };
  expect(measure(1.8e8, 2e7)).toEqual([0, 0]);
  for (let count = 1; count < 120; count++) expect(measure(1.8e8, 0)).toEqual([0, 0]); // what the work left behind
  expect(measure(1.8e8, 0)).toEqual([1, 0]);
  expect(measure(1.8e8, 0)).toEqual([2, 1]);
  expect(measure(1.8e8, 2e7)[1]).toBe(1);
  expect(capacity.alarms[0].message).toEndWith("stored responses take 19 MiB (see the setting request_bytes)");
});

test("the history yields to other resident memory before that raises the alarm", () => {
  const store = {
    memory: { pinnedData: 1e7, pinnedHistory: 3e8, names: 0, deletedNames: 0, cached: 0, keyCount: 0, largeCount: 0 },
  };
  const historyAllowedAt = (residentBytes: number) => {
    const capacity = capacityWith(nodeWith(store), { residentBytes: () => residentBytes });
    capacity.measure();
    return capacity.room().historyBytesMax;
  };
  expect(historyAllowedAt(7.7e8)).toBeGreaterThan(3e8);
  expect(historyAllowedAt(8.3e8)).toBe(2.5e8);
});

/** Two groups with `memory` each, of which the second is writing a snapshot. `volumes` changes the named folders. */
function capacityOf(memory, volumes = {}, more = {}): Capacity {
  const empty = new DiskStore().store.memory;
  const storeOf = (group: number) => ({ memory: { ...empty, ...memory(group) } });
  const measure = (folder = "") => ({ available: 1e10, size: 1e10, inodes: null, ...volumes[folder] });
  const node = { id: 1, hostedGroups: [0, 1], snapshottingGroups: [1], orders: new OrderCache(clock.now), storeOf };
  return capacityWith(node, { disk: { ...unmeasuredDisk, measure }, clock, ...more });
}

/** Sets the spare amount to just above and below the threshold of an alarm, and then of its clearing at `gap`. */
function expectHysteresis(capacity: Capacity, cause: string, gap: number, setSpare: (spare: number) => unknown): void {
  const steps = [1, -1, gap - 1, gap + 1].map((spare) => {
    setSpare(spare);
    return `${capacity.measure() ? "now" : "still"} ${capacity.alarms[0]?.cause ?? "clear"}`;
  });
  expect(steps).toEqual(["still clear", `now ${cause}`, `still ${cause}`, "now clear"]);
}

test("the disk alarm counts all groups, watches the bytes and inodes of each folder, and clears with a margin", () => {
  for (const folder of ["", "snapshots", "segments"]) {
    const volumes = {};
    const capacity = capacityOf(() => ({ data: 1000, history: 100, keyCount: 1 }), volumes);
    const setBytes = (spare: number) => (volumes[folder] = { available: 128 * mebibyte + 2 * 1148 + spare });
    const setInodes = (spare: number) => (volumes[folder] = { inodes: { available: 131 + spare, size: 1e6 } });
    expectHysteresis(capacity, "disk_low", 16 * mebibyte, setBytes);
    expectHysteresis(capacity, "disk_low", 16, setInodes);
  }
});

test("each memory alarm counts every group, and clears 5% below its threshold", () => {
  const budget = (1e9 - 256 * mebibyte) / 1.35;
  for (const [field, cause, limit] of [
    ["pinnedData", "data_too_large", budget],
    ["pinnedHistory", "data_too_large", budget],
    ["names", "key_names_too_large", 1792 * mebibyte],
    ["resident", "process_too_large", 0.85e9],
  ]) {
    const used = { resident: 0 };
    const capacity = capacityOf((group) => (group === 1 ? used : {}), {}, { residentBytes: () => used.resident });
    expectHysteresis(capacity, cause, 0.05 * limit, (spare) => (used[field] = limit - spare));
  }
});

test("only the space whose deleted key names clear the alarm drops its history", () => {
  const mustDrop = (deletedNames: number) => {
    const capacity = capacityOf((group) => ({ names: group * 1800 * mebibyte, deletedNames: group * deletedNames }));
    capacity.measure();
    return [0, 1].map((group) => capacity.memory.mustDropNames(group));
  };
  expect([...mustDrop(90 * mebibyte), ...mustDrop(100 * mebibyte)]).toEqual([false, false, false, true]);
});

test("a snapshot needs room in both folders, beside the snapshots in progress", () => {
  for (const row of combinations({ snapshots: [0, 1], segments: [0, 1], inodes: [2, 3] })) {
    const capacity = capacityOf(() => ({ data: 1000, dirty: 100 }), {
      snapshots: { available: mebibyte + 2200 + row.snapshots, inodes: { available: row.inodes } },
      segments: { available: mebibyte + 200 + row.segments },
    });
    expect([row, capacity.disk.hasRoomForSnapshot(0)]).toEqual([
      row,
      row.snapshots > 0 && row.segments > 0 && row.inodes > 2,
    ]);
  }
});

test("connections and watches get the room that the process leaves, and their minimum raises no alarm", () => {
  const [machine, holdings] = [new Machine(), new Holdings()];
  machine.limit = 1600 * mebibyte;
  machine.capacity.memory.makeRoomFor({ usedBytes: 0, peakBytes: 0, holdings });
  const holding = holdings.open("watches", { owner: "", connection: {} });
  const measure = (other: number, held: number) => {
    holding.resize(held * mebibyte);
    machine.otherBytes = (other + held) * mebibyte;
    const alarms = machine.measure();
    const { sharedBytesMax, keptBytesMax } = holdings.limits;
    return [Math.round(sharedBytesMax / mebibyte), Math.round(keptBytesMax / mebibyte), ...alarms];
  };
  expect(measure(100, 0)).toEqual([1120, 1344]);
  expect(measure(700, 650)).toEqual([548, 644]);
  expect(measure(1350, 100)).toEqual([50, 100]);
  expect(measure(1370, 100)).toEqual([50, 100, "process_too_large"]);
});

test("garbage is collected once after many connections and watches have ended, far below the limit", () => {
  const [machine, holdings] = [new Machine(), new Holdings()];
  Object.assign(machine, { limit: 16_000 * mebibyte, otherBytes: 160 * mebibyte }).measure();
  machine.capacity.memory.makeRoomFor({ usedBytes: 0, peakBytes: 0, holdings });
  const holding = holdings.open("watches", { owner: "", connection: {} });
  const collectionsAt = (held: number): number => {
    holding.resize(held * mebibyte);
    machine.measure();
    return machine.collections;
  };
  expect([40, 30, 40, 30, 40].map(collectionsAt)).toEqual([0, 0, 0, 0, 0]); // clients that come and go
  expect([25, 10, 10, 0].map(collectionsAt)).toEqual([0, 1, 1, 1]);
});

const deletionSuffices = ({ capacity }: Machine) => capacity.alarms.map((alarm) => alarm.deletion_suffices);

test("a disk alarm says whether deleting all keys would clear it", () => {
  const machine = new Machine();
  machine.limit = 1e9;
  machine.fill(100, 100_000);
  const verdictAt = (mebibytes: number) => {
    machine.diskBytes = mebibytes * mebibyte + machine.subject.segments.bytes;
    machine.measure();
    return deletionSuffices(machine);
  };
  expect([200, 137, 120].map(verdictAt)).toEqual([[], [true], [false]]);
});

test("deleting a few small keys cannot clear an alarm for inodes", () => {
  const { store } = new Machine().fill(10, 20).subject;
  const measure = () => ({ available: 1e10, size: 1e10, inodes: { available: 50, size: 1000 } });
  const capacity = capacityWith(nodeWith(store), { clock, disk: { ...unmeasuredDisk, measure } });
  capacity.measure();
  expect(capacity.alarms).toMatchObject([{ kind: "NOSPACE", deletion_suffices: false }]);
});

test("a memory alarm says whether the process would fit without its keys", () => {
  const verdictOf = (keyCount: number, otherBytes: number) => {
    const machine = Object.assign(new Machine().fill(keyCount, 20), { otherBytes });
    machine.measure(); // the cache shrinks first
    return [...machine.measure(), ...deletionSuffices(machine)];
  };
  expect(verdictOf(1, 900_000)).toEqual(["process_too_large", false]);
  expect(verdictOf(1000, 900_000)).toEqual(["process_too_large", true]);
  expect(verdictOf(2000, 900_000)).toEqual(["data_too_large", true]);
  expect(verdictOf(2000, 2_000_000)).toEqual(["data_too_large", false]);
});
