/** The limits and the edges of the past of deployed prefixes. past_model_test.ts compares it with a model. */
import { expect, test } from "bun:test";
import { ByteWriter, written } from "../../src/lib/bytes/byte_writer.ts";
import { prefixEnd } from "../../src/lib/bytes/key_order.ts";
import { keyTypeOf } from "../../src/lib/documents/value_types.ts";
import { Store } from "../../src/store/mod.ts";
import { editLimits } from "../../src/store/past/mod.ts";
import { WorkBudget } from "../../src/store/work.ts";
import * as wire from "../../src/wire/mod.ts";
import { DiskStore } from "./disk_store.ts";
import {
  apply,
  bytes,
  compact,
  del,
  delRange,
  deploy,
  get,
  history,
  keysOf,
  nextEntry,
  payloadOf,
  put,
  range,
  read,
  reopened,
  thrown,
} from "./driver.ts";
import { applyInSlices, queriesAbout } from "./slices.ts";

const app = { start: bytes("app/"), end: prefixEnd(bytes("app/")) };
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
const valueAt = (store, key, revision) => wire.keyText(get(store, key, revision).state?.value ?? bytes("absent"));
const isCompacted = (run) => thrown(run)?.code === "COMPACTED";
const compactAll = (store) => apply(store, put("other", ""), compact(2 ** 50));
const deploymentsOf = (store, query = app) =>
  wire.readDeploymentsResponse(read(store, written(wire.writeDeploymentsQuery, query))).prefixes;
const lastWriteOf = (store, key) =>
  wire.readLastWriteResponse(read(store, written(wire.writeLastWriteQuery, { key: bytes(key), revision: null })));

test("the reader of a part of a prefix gets its deployments without authors and messages", () => {
  const store = new Store();
  apply(store, { kind: "author", name: "ada" }, deploy("app/", [put("app/secret", "1")], { message: "leaked key" }));
  const origins = (start, end) =>
    deploymentsOf(store, { start: bytes(start), end: end && bytes(end) }).flatMap(({ deployments }) =>
      deployments.map(({ number, author, message }) => [number, author, message]),
    );
  expect([origins("app/", "app0"), origins("", null)].flat()).toEqual(times(2, () => [1, "ada", "leaked key"]));
  expect([origins("app/db/", "app/db0"), origins("a", "app/s"), origins("app/t", null)].flat()).toEqual(
    times(3, () => [1, "", ""]),
  );
});

test("ten deployments outlast a million writes to other keys, with their authors, times and messages", () => {
  const store = new Store();
  const noise = payloadOf(times(1000, (at) => put(`beat/${at}`, "x")));
  for (let number = 1; number <= 11; number++) {
    apply(store, { kind: "time", second: 1000 + number }, { kind: "author", name: `user${number}` });
    apply(store, deploy("app/", [put("app/host", `db${number}`)], { message: `release ${number}` }));
  }
  for (let round = 1; round <= 1000; round++) {
    store.apply(nextEntry(store, noise), null);
    if (round % 50 === 0) apply(store, { kind: "time", second: 2000 + round }, compact(store.revision));
  }
  const copy = reopened(store, 4096);
  const [{ deployments }] = deploymentsOf(copy);
  expect(
    deployments.map((one) => [
      one.number,
      one.second,
      one.author,
      one.message,
      valueAt(copy, "app/host", one.revision),
    ]),
  ).toEqual(
    times(10, (at) => 11 - at).map((number) => [
      number,
      1000 + number,
      `user${number}`,
      `release ${number}`,
      `db${number}`,
    ]),
  );
  expect([copy.state.keys.versions.rows.usedCount, copy.keyCount]).toEqual([1011, 1001]);
}, 60_000);

test("a busy key and a queue under the prefix cost no deployment and hide no hotfix, and stay bounded", () => {
  const store = new Store();
  apply(store, { kind: "time", second: 50 }, deploy("app/", [put("app/a", "1"), put("app/b", "1")]));
  const annotation = { isDeployment: false, message: "charges twice" };
  apply(store, { kind: "annotated", annotation, command: del("app/a") }, put("app/b", "2"), {
    kind: "time",
    second: 60,
  });
  const sizes = times(3, (round) => {
    const jobs = times(editLimits.revisionsMax, (at) => `app/jobs/${round}${1000 + at}`);
    apply(store, ...jobs.flatMap((job) => [put("app/beat", "x"), put(job, "y"), del(job)]));
    compactAll(store);
    return [store.dataBytes + store.keptBytes, store.state.keys.table.size, store.state.keys.versions.rows.usedCount];
  });
  expect(sizes[2]).toEqual(sizes[0]);
  expect([valueAt(store, "app/a", 2), valueAt(store, "app/b", 2)]).toEqual(["1", "1"]);
  expect(isCompacted(() => get(store, "app/b", 3))).toBe(true);
  expect(lastWriteOf(store, "app/a")).toMatchObject({ modRevision: 3, isDelete: true, second: 50, annotation });
  expect(history(store, "app/a").versions.map(({ modRevision }) => modRevision)).toEqual([3, 2]);
}, 60_000);

test("leased keys under the prefix and deleted keys elsewhere leave nothing behind", () => {
  const store = new Store();
  apply(store, deploy("app/", [put("app/a", "1")]));
  compactAll(store);
  const sizes = () => [store.dataBytes + store.keptBytes, store.memory.pinnedData, store.state.keys.table.size];
  const before = sizes();
  apply(store, { ...put("app/lock", "x"), ttlMs: 5000 }, del("app/lock"), put("apple", "x"), del("apple"));
  compactAll(store);
  expect(sizes()).toEqual(before);
});

test("edits beyond the size limit are merged in slices, and the state before the next deployment stays", () => {
  const count = editLimits.bytesMax / editLimits.changeBytesMin + 1;
  const [store, twin] = [new Store(), new Store()];
  const commands = [deploy("app/", [put("app/a", "1")]), ...times(count, (at) => put(`app/q/${at}`, ""))];
  for (const one of [store, twin]) apply(one, ...commands);
  const filled = store.revision;
  apply(twin, delRange("app/", "app0"));
  const entry = nextEntry(store, payloadOf([delRange("app/", "app0")]));
  let slices = 0;
  // A node measures its memory between slices.
  while (!store.applySlice(entry, null, 1000)) slices += Math.sign(store.memory.pinnedData);
  expect([slices > 100, store.stateHash(), store.keptBytes]).toEqual([true, twin.stateHash(), "app/a1".length]);
  apply(store, put("other", ""), deploy("app/", [put("app/a", "2")]));
  compactAll(store);
  const copy = reopened(store);
  expect([filled, filled + 1].map((revision) => isCompacted(() => get(copy, "app/a", revision)))).toEqual([true, true]);
  expect([2, filled + 2, filled + 3].map((revision) => valueAt(copy, "app/a", revision))).toEqual(["1", "absent", "2"]);
}, 60_000);

test("a kept revision is not served for a range beyond the prefix, or if it was skipped", () => {
  const store = new Store();
  apply(store, deploy("app/", [put("app/a", "1")]));
  store.bumpRevision(100);
  apply(store, put("app/a", "2"));
  compactAll(store);
  const copy = reopened(store);
  expect([2, 102].map((revision) => keysOf(range(copy, { ...app, revision })))).toEqual([["app/a"], ["app/a"]]);
  expect(isCompacted(() => range(copy, { ...app, revision: 50 }))).toBe(true);
  expect(isCompacted(() => range(copy, { start: "app/", end: "app1", revision: 2 }))).toBe(true);
  expect(isCompacted(() => wire.readUncompactedCheck(read(copy, written(wire.writeUncompactedCheck, 2))))).toBe(true);
});

test("a rollback takes no number and evicts nothing, and one to an unknown number is no record", () => {
  const store = new Store();
  apply(store, { kind: "set", settings: { history_deployments: 2 } });
  for (const restores of [0, 0, 1, 7]) apply(store, deploy("app/", [put("app/a", "x")], { restores }));
  const records = deploymentsOf(store)[0].deployments.map(({ number, isRollback }) => [number, isRollback]);
  expect(records).toEqual([
    [1, true],
    [2, false],
    [1, false],
  ]);
});

test("a read by time finds the kept change, but does not guess across a merged edit", () => {
  const store = new Store();
  const at = (second) => {
    const query = written(wire.writeKeptRevisionAtQuery, { ...app, second, horizon: 9999 });
    const { outcome, revision } = wire.readRevisionAtResponse(read(store, query));
    return outcome === "found" ? revision : null;
  };
  apply(store, { kind: "time", second: 10 }, deploy("app/", [put("app/a", "1")]));
  apply(store, { kind: "time", second: 20 }, put("app/a", "2"));
  apply(store, { kind: "time", second: 30 }, deploy("app/", [put("app/a", "3")]), { kind: "time", second: 40 });
  expect([9, 10, 19, 25, 35].map(at)).toEqual([null, 2, 2, 3, 4]);
  apply(store, ...times(editLimits.revisionsMax, () => put("app/beat", "")));
  expect([10, 25, 35].map(at)).toEqual([null, null, 4]);
});

test("a long read starts again if its kept revision is dropped between two slices", () => {
  const store = new Store();
  apply(
    store,
    deploy(
      "app/",
      times(50, (at) => put(`app/${at}`, "1")),
    ),
  );
  compactAll(store);
  const reading = store.longRead(written(wire.writeRange, { ...app, limit: null, keysOnly: false, revision: 2 }));
  const [responses, held] = [new ByteWriter(), []];
  const options = { clock: null, responsesBytesMax: Infinity, onPage: (revision) => held.push(revision) };
  const step = () => reading.step(responses, { ...options, budget: new WorkBudget(10) });
  expect([step(), held]).toEqual(["unfinished", []]);
  apply(store, { kind: "erase", revision: 3 });
  while (step() === "unfinished");
  const failed = written(wire.writeRange, { ...app, limit: null, keysOnly: false, revision: 2 });
  expect(responses.peek()).toEqual(read(store, failed).bytes(responses.length));
});

test("a partly applied entry does not show what a setting in it drops", () => {
  const command = { kind: "set", settings: { history_deployments: 1 } };
  const [store, before] = [new Store(), new Store()];
  for (const one of [store, before]) {
    apply(one, ...["1", "2", "3"].map((value) => deploy("app/", [put("app/a", value)])));
    compactAll(one);
  }
  const entry = nextEntry(store, payloadOf([command, ...times(20, (at) => put(`other/${at}`, ""))]));
  applyInSlices({ store, before }, entry, 2, queriesAbout(bytes("app/a"), 2));
  expect(isCompacted(() => get(store, "app/a", 2))).toBe(true);
});

test("an erasure drops the past and the types of deleted keys up to its revision, and the numbers go on", () => {
  const store = new Store();
  const types = (...keys) => ({
    kind: "types",
    changes: keys.map((key) => ({ key: bytes(key), type: keyTypeOf("string") })),
  });
  const isInImage = (text) => Buffer.from(new DiskStore().drain(store.image())).includes(text);
  apply(
    store,
    deploy("app/", [put("app/first", "<one>"), put("app/b", "<two>"), types("app/first")], { message: "<why>" }),
  );
  apply(
    store,
    deploy("gone/", [put("gone/a", "")]),
    delRange("gone/", "gone0"),
    del("app/first"),
    put("app/b", "<three>"),
  );
  const erased = store.revision;
  apply(store, deploy("app/", [put("app/b", "4")]));
  compactAll(store);
  const marks = ["<one>", "<two>", "<why>", "app/first", "gone/", "<three>"];
  expect(marks.filter(isInImage)).toEqual(marks);
  apply(store, { kind: "erase", revision: erased });
  // The delete is a hotfix until the second deployment.
  expect(marks.filter(isInImage)).toEqual(["app/first", "<three>"]);
  expect(lastWriteOf(reopened(store), "app/first").isDelete).toBe(true);
  apply(store, { kind: "erase", revision: 2 ** 50 }, del("app/b"), deploy("app/", [put("app/c", "5")]));
  expect(marks.filter(isInImage)).not.toContain("app/first");
  compactAll(store);
  expect([isInImage("<three>"), lastWriteOf(store, "app/b").isDelete]).toEqual([false, true]);
  expect(deploymentsOf(store)[0].deployments.map(({ number }) => number)).toEqual([3]);
});

test("the writes of many prefixes share one limit, which spares a quiet prefix and survives an image", () => {
  const store = new Store();
  const value = "v".repeat(2 ** 20);
  const prefixes = times(6, (at) => `busy${at}/`);
  for (const prefix of ["quiet/", ...prefixes]) apply(store, deploy(prefix, [put(`${prefix}a`, "deployed")]));
  apply(store, put("quiet/a", "hotfix"), put("quiet/a", "second"));
  const hotfix = store.revision - 1;
  const overwrite = (one) => prefixes.forEach((prefix) => apply(one, put(`${prefix}a`, value)));
  times(15, () => overwrite(store));
  compactAll(store);
  const copy = reopened(store, 2 ** 20);
  for (const one of [store, copy]) overwrite(one);
  expect(copy.stateHash()).toBe(store.stateHash());
  expect(store.keptBytes).toBeWithin(editLimits.totalBytesMax - 2 ** 23, editLimits.totalBytesMax);
  expect([valueAt(store, "quiet/a", hotfix), valueAt(store, "busy0/a", hotfix)]).toEqual(["hotfix", "deployed"]);
  apply(store, { kind: "erase", revision: 2 ** 50 });
  const before = store.keptBytes;
  overwrite(store);
  expect(store.keptBytes - before).toBeGreaterThan(prefixes.length * value.length);
});

test("a rescue gives up the past that needs a corrupt value, and deletes no intact key", () => {
  const first = new DiskStore();
  const values = ["a", "b", "c"].map((letter) => letter.repeat(100));
  for (const value of values) first.apply(deploy("app/", [put("app/a", value)]));
  first.apply(put("other", ""), compact(2 ** 50));
  const disk = first.restarted(first.checkpoint());
  const { segments } = disk;
  const readIntact = segments.read.bind(segments);
  segments.read = (reference) => readIntact(reference).map((byte) => (byte === 0x61 ? 0 : byte));
  expect(disk.store.dropCorruptValues()).toMatchObject([{ revision: 2, replacedAt: 3 }]);
  const copy = new Store();
  const sink = copy.restore(disk.store.appliedIndex);
  sink.push(disk.drain(disk.store.image()));
  sink.finish();
  expect([isCompacted(() => get(copy, "app/a", 2)), valueAt(copy, "app/a", 3), valueAt(copy, "app/a", null)]).toEqual([
    true,
    values[1],
    values[2],
  ]);
});

test("any number of undone deployments takes bounded memory, and leaves the good deployments", () => {
  const store = new Store();
  const typed = (type) => ({ kind: "types", changes: [{ key: bytes("app/a"), type: keyTypeOf(type) }] });
  for (const value of ["older", "good"]) apply(store, deploy("app/", [put("app/a", value), typed("string")]));
  const sizeAfterFailures = () => {
    for (let round = 0; round < 120; round++) {
      apply(store, deploy("app/", [put("app/a", "1".repeat(editLimits.bytesMax / 64)), typed("number")]));
      apply(store, deploy("app/", [put("app/a", "good"), typed("string")], { restores: 2 }), compact(2 ** 50));
    }
    const { past, types } = store.state.keys;
    return [past.indexBytes, past.kept.size, past.journalStates()[0].gaps.length, types.bytes];
  };
  expect(sizeAfterFailures()).toEqual(sizeAfterFailures());
  expect([2, 3].map((revision) => valueAt(reopened(store), "app/a", revision))).toEqual(["older", "good"]);
}, 60_000);
