/** The past of deployed prefixes against a model that remembers every revision, on a store whose values are on disk. */
import { expect, test } from "bun:test";
import { ByteReader } from "../../src/lib/bytes/byte_reader.ts";
import { written } from "../../src/lib/bytes/byte_writer.ts";
import { prefixEnd } from "../../src/lib/bytes/key_order.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { keyTypeOf } from "../../src/lib/documents/value_types.ts";
import { Store } from "../../src/store/mod.ts";
import { editLimits } from "../../src/store/past/mod.ts";
import * as wire from "../../src/wire/mod.ts";
import { DiskStore } from "./disk_store.ts";
import { bytes, compact, del, delRange, deploy, lease, put } from "./driver.ts";

const prefixes = ["a/", "a/b/", "a/b", "c/", ""];
const keys = ["a/1", "a/2", "a/b/1", "a/b/2", "a/b3", "c/1", "c/2", "d"];
const rangeOf = (prefix) => ({ start: bytes(prefix), end: prefixEnd(bytes(prefix)) });
const isKeepable = (version) => version !== undefined && version.lease === 0;

class Model {
  /** By revision: the keys and the types. */
  states = [null, { keys: new Map(), types: new Map() }];
  journals = new Map();
  keptMax = 10;
  compacted = 1;

  get revision() {
    return this.states.length - 1;
  }

  /** Returns whether the operations have made a revision. */
  write(operations, deployment = null) {
    const before = this.states.at(-1);
    const [now, types, revision] = [new Map(before.keys), new Map(before.types), this.revision + 1];
    for (const { kind, key, value, lease = 0, start, end } of operations) {
      if (kind === "put") now.set(key, { value, revision, lease });
      if (kind === "delete") now.delete(key);
      if (kind !== "deleteRange" || !keys.some((one) => one >= start && one < end && now.has(one))) continue;
      for (const one of keys) if (one >= start && one < end) for (const map of [now, types]) map.delete(one);
    }
    const changed = keys.filter((key) => now.get(key) !== before.keys.get(key));
    if (changed.length === 0) return;
    for (const { key, type } of operations.flatMap(({ changes = [] }) => changes)) types.set(wire.keyText(key), type);
    this.states.push({ keys: now, types });
    const isNumbered = deployment?.restores === 0;
    if (isNumbered && !this.journals.has(deployment.prefix))
      this.journals.set(deployment.prefix, { floor: revision - 1, count: 0, steps: [] });
    const own = this.journals.get(deployment?.prefix);
    if (own !== undefined && !isNumbered && deployment.restores <= own.count)
      own.rollbacks = [...(own.rollbacks ?? []), { revision, number: deployment.restores }];
    for (const [prefix, journal] of this.journals) {
      const touched = changed.filter((key) => key.startsWith(prefix));
      if (isNumbered && prefix === deployment.prefix) journal.steps.push({ revision, number: ++journal.count });
      else if (touched.some((key) => isKeepable(now.get(key)) || isKeepable(before.keys.get(key))))
        journal.steps.push({ revision, number: 0, isMerged: false });
      if (journal.steps.length <= editLimits.revisionsMax) continue;
      const edits = journal.steps.filter(({ number, isMerged }) => number === 0 && !isMerged);
      if (edits.length > editLimits.revisionsMax) edits[0].isMerged = true;
    }
    if (isNumbered) this.limit(this.keptMax, [own]);
  }

  limit(count, journals = this.journals.values()) {
    this.keptMax = count;
    for (const journal of journals) {
      const numbered = journal.steps.filter(({ number }) => number > 0);
      const records = [...numbered, ...(journal.rollbacks ?? [])].sort((a, b) => b.revision - a.revision);
      const before = (revision) =>
        numbered.find(({ number }) => number === records.find((one) => one.revision < revision)?.number);
      const skipped = new Set(numbered);
      for (let one = before(Infinity); one !== undefined; one = before(one.revision)) skipped.delete(one);
      for (const step of numbered.slice(0, -count))
        if (skipped.has(step)) Object.assign(step, { number: 0, isMerged: true });
      const reached = numbered.filter((step) => !skipped.has(step));
      if (reached.length > count) this.raise(journal, reached.at(-count).revision - 1);
    }
  }

  erase(revision) {
    for (const [prefix, journal] of this.journals) {
      this.raise(journal, Math.min(revision, this.compacted));
      const hasKeys = [...this.states.at(-1).keys.keys()].some((key) => key.startsWith(prefix));
      if (journal.steps.length === 0 && !hasKeys) this.journals.delete(prefix);
    }
  }

  raise(journal, floor) {
    if (floor <= journal.floor) return;
    journal.floor = floor;
    journal.rollbacks = journal.rollbacks?.filter(({ revision }) => revision > floor);
    const inEffect = journal.steps.findLast(({ revision }) => revision <= floor);
    journal.steps = journal.steps.filter((step) => step.revision > floor || (step === inEffect && step.isMerged));
  }

  /** By prefix: the revisions that its journal shows. */
  shown() {
    const shownBy = ({ floor, steps }) => {
      const byRevision = new Map(steps.map((step) => [step.revision, step]));
      const shown = new Set();
      for (let revision = 1, step; revision <= this.revision; revision++) {
        step = byRevision.get(revision) ?? step;
        if (revision >= floor && (!step?.isMerged || byRevision.get(revision + 1)?.number > 0)) shown.add(revision);
      }
      return shown;
    };
    return [...this.journals].map(([prefix, journal]) => [prefix, shownBy(journal)]);
  }
}

function ask(disk, write, query, read) {
  try {
    return read(new ByteReader(disk.beginRead(written(write, query))()));
  } catch (error) {
    if (error.code !== "COMPACTED") throw error;
    return "compacted";
  }
}

function listing(disk, prefix, limit) {
  const filter = { after: 0, afterSecond: 0, author: "" };
  const changes = [];
  for (let from = { revision: 2 ** 50, skip: 0 }; from.revision !== 0;) {
    const query = { ...rangeOf(prefix), from, filter, limit, values: true };
    const page = ask(disk, wire.writeRangeHistory, query, wire.readRangeHistoryResponse);
    changes.push(
      ...page.changes.map(({ key, state }) => `${state.modRevision} ${wire.keyText(key)} ${wire.keyText(state.value)}`),
    );
    from = page.next;
  }
  return changes;
}

function check(disk, model, below, seen) {
  const shown = model.shown();
  const isKept = (prefix, revision) => shown.some(([one, set]) => prefix.startsWith(one) && set.has(revision));
  const numbered = [...model.journals].map(([prefix, { steps }]) => [prefix, steps.filter(({ number }) => number > 0)]);
  const around = numbered.flatMap(([, steps]) => steps.slice(0, 3).flatMap(({ revision }) => [revision - 1, revision]));
  const random = Array.from({ length: 12 }, () => 1 + below(model.revision));
  for (const revision of [...around, ...random, model.compacted - 1, model.compacted].filter((one) => one > 0)) {
    const prefix = prefixes[below(prefixes.length)];
    const query = { ...rangeOf(prefix), revision };
    const page = ask(disk, wire.writeRange, { ...query, limit: null, keysOnly: false }, wire.readRangeResponse);
    const isCompacted = revision < model.compacted;
    if (isCompacted && !isKept(prefix, revision)) {
      expect(page).toBe("compacted");
      continue;
    }
    if (isCompacted) seen.add("kept read");
    const state = model.states[revision];
    const isVisible = (key, version) =>
      !isCompacted || version.lease === 0 || model.states[model.compacted].keys.get(key) === version;
    const expected = keys.filter(
      (key) => key.startsWith(prefix) && state.keys.has(key) && isVisible(key, state.keys.get(key)),
    );
    expect(
      page.items.map(({ key, state }) => [wire.keyText(key), wire.keyText(state.value), state.modRevision]),
    ).toEqual(expected.map((key) => [key, state.keys.get(key).value, state.keys.get(key).revision]));
    expect(ask(disk, wire.writeCount, query, wire.readCountResponse).count).toBe(expected.length);
    const { entries } = ask(disk, wire.writeTypesQuery, { ...query, since: null }, wire.readTypesResponse);
    const types = new Map(entries.map(({ key, type }) => [wire.keyText(key), type]));
    for (const key of expected.filter((one) => state.keys.get(one).lease === 0)) {
      // An erasure drops the types of deleted keys, which the model does not follow.
      if (!seen.has("erased")) expect(types.get(key)).toEqual(state.types.get(key));
      const { modRevision } = ask(
        disk,
        wire.writeLastWriteQuery,
        { key: bytes(key), revision },
        wire.readLastWriteResponse,
      );
      expect(modRevision).toBe(state.keys.get(key).revision);
    }
  }

  const listed = ask(disk, wire.writeDeploymentsQuery, rangeOf(""), wire.readDeploymentsResponse).prefixes;
  const numbersOf = (list) =>
    list.filter(({ isRollback }) => !isRollback).map(({ number, revision }) => [number, revision]);
  const nonEmpty = (pairs) => Object.fromEntries(pairs.filter(([, list]) => list.length > 0));
  expect(
    nonEmpty(listed.map(({ prefix, deployments }) => [wire.keyText(prefix), numbersOf(deployments).reverse()])),
  ).toEqual(nonEmpty(numbered.map(([prefix, steps]) => [prefix, numbersOf(steps)])));

  // Every change of an unmerged step is listed, and nothing that has not happened.
  const changeAt = (revision, key) => {
    const [before, now] = [revision - 1, revision].map((one) => model.states[one].keys.get(key));
    return before === now
      ? null
      : { text: `${revision} ${key} ${now?.value ?? ""}`, isKept: isKeepable(now ?? before) };
  };
  const [prefix, journal] = [...model.journals][below(model.journals.size || 1)] ?? ["a/", { steps: [] }];
  const changes = listing(disk, prefix, [null, 50][below(2)]);
  const listedSet = new Set(changes);
  expect(listedSet.size).toBe(changes.length);
  expect(changes.filter((text) => changeAt(Number(text.split(" ")[0]), text.split(" ")[1])?.text !== text)).toEqual([]);
  const due = journal.steps.flatMap(({ revision, isMerged }) =>
    isMerged ? [] : keys.filter((key) => key.startsWith(prefix)).map((key) => changeAt(revision, key)),
  );
  expect(due.filter((change) => change?.isKept && !listedSet.has(change.text))).toEqual([]);
  if (journal.steps.some(({ isMerged }) => isMerged)) seen.add("merged");

  // The store holds exactly the replaced values that a readable revision shows.
  const current = model.states.at(-1).keys;
  const replaced = new Map();
  for (const [one, revisions] of shown)
    for (const revision of revisions)
      for (const [key, version] of model.states[revision].keys)
        if (key.startsWith(one) && isKeepable(version) && current.get(key) !== version)
          replaced.set(version, key.length + version.value.length);
  expect(disk.store.state.keys.past.kept.replacedBytes).toBe(
    [...replaced.values()].reduce((sum, size) => sum + size, 0),
  );
}

function run(seed, seen) {
  const random = seededRandom(seed);
  const below = (count) => Math.floor(random.next() * count);
  const pick = (items) => items[below(items.length)];
  const model = new Model();
  let disk = new DiskStore();
  const twin = new DiskStore();
  const apply = (...commands) => [disk, twin].forEach((one) => one.apply(...commands));
  const value = () => `v${below(1e6)}`.padEnd(pick([1, 1, 40]), "x");
  const change = (key) => (below(4) === 0 ? del(key) : { ...put(key, value()), ...(below(8) === 0 && { lease: 1 }) });
  const deployed = seed % 2 === 0 ? prefixes : prefixes.slice(0, -1);
  apply(
    { kind: "set", settings: { history_deployments: 3 } },
    lease({ kind: "grant", id: 1, ttlMs: 60_000, bound: false }),
  );
  model.limit(3);
  let image = null;
  for (let step = 0; step < 70; step++) {
    const draw = below(100);
    if (draw < 30) {
      const prefix = pick(deployed);
      const operations = keys.filter((key) => key.startsWith(prefix) && below(2) === 0).map(change);
      const changes = operations.map(({ key }) => ({ key: bytes(key), type: keyTypeOf(pick(["number", "string"])) }));
      const restores = below(5) === 0 ? 1 + below(4) : 0;
      apply(deploy(prefix, [...operations, { kind: "types", changes }], { restores, message: `step ${step}` }));
      model.write([...operations, { changes }], { prefix, restores });
    } else if (draw < 60) {
      const busy = [pick(keys), pick(keys)];
      const commands = Array.from({ length: draw < 35 ? 700 : 2 }, () => change(pick(busy)));
      apply(...commands);
      for (const command of commands) model.write([command]);
    } else if (draw < 64) {
      const command = pick([delRange("a/", "a0"), delRange("a/b", "c/2")]);
      apply(command);
      model.write([command]);
    } else if (draw < 80) {
      model.compacted = below(2) === 0 ? model.revision : model.compacted + below(model.revision - model.compacted + 1);
      apply(compact(model.compacted));
    } else if (draw < 83 && seed % 3 === 0) {
      const revision = 1 + below(model.revision + 5);
      apply({ kind: "erase", revision });
      model.erase(revision);
      seen.add("erased");
    } else if (draw < 85) {
      model.limit(pick([1, 1, 2, 3, 4, 4]));
      apply({ kind: "set", settings: { history_deployments: model.keptMax } });
    } else if (image === null && draw < 93) {
      const expected = twin.drain(twin.store.image());
      image = { source: disk.store.image(), expected, index: disk.store.appliedIndex };
    } else if (image !== null) {
      // The image was opened several entries ago.
      expect(Buffer.compare(disk.drain(image.source), image.expected)).toBe(0);
      for (const sink of [new Store().verify(image.index), new Store().restore(image.index)]) {
        sink.push(image.expected);
        sink.finish();
      }
      image = null;
    } else {
      const checkpoint = disk.checkpoint();
      const expanded = disk.drain(disk.store.files.expand(checkpoint.reader));
      expect(Buffer.compare(expanded, twin.drain(twin.store.image()))).toBe(0);
      disk = disk.restarted(checkpoint);
      seen.add("restarted");
    }
    expect([disk.store.revision, disk.store.stateHash()]).toEqual([model.revision, twin.store.stateHash()]);
    if (step % 3 === 2) check(disk, model, below, seen);
  }
  image?.source.close();
  apply(put("z", ""), delRange("", null), compact(2 ** 40), { kind: "erase", revision: 2 ** 40 });
  for (const { store } of [disk, twin]) {
    const { table, versions, past } = store.state.keys;
    expect([table.size, versions.rows.usedCount, past.indexBytes, store.memory.data, store.dataBytes]).toEqual([
      0, 0, 0, 0, 0,
    ]);
  }
}

test("kept revisions equal the model's, through merges, compactions, erasures, images and restarts", () => {
  const seen = new Set();
  for (let seed = 1; seed <= 12; seed++) {
    const ofSeed = new Set();
    run(seed, ofSeed);
    for (const event of ofSeed) seen.add(event);
  }
  expect([...seen].sort()).toEqual(["erased", "kept read", "merged", "restarted"]);
}, 300_000);
