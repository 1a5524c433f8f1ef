/** The notes beside a log show every loss, and no crash makes them show one. */
import { expect, test } from "bun:test";
import {
  lossOf,
  MemoryAcknowledgements,
  MemoryStorage,
  missingLogs,
  NotedLog,
  notesAfterLosses,
  storeNotes,
} from "../../src/storage/mod.ts";
import { combinations } from "./combinations.ts";
import { entriesOf, threeVoters, writeOf } from "./writes.ts";

function scene({ notes = new MemoryAcknowledgements(), disk = new MemoryStorage() } = {}) {
  const log = new NotedLog(disk, notes);
  const confirmed = [];
  const syncs = [];
  notes.scheduleSync = (complete) => syncs.push(complete);
  log.onPersisted = (_group, seq) => confirmed.push(seq);
  const loaded = log.load(0, threeVoters);
  let seq = 0;
  const write = (change) => log.persist([writeOf(++seq, { group: 0, ...change })]);
  const settle = () => {
    disk.completeAll();
    while (syncs.length > 0) syncs.shift()();
  };
  return { log, notes, disk, loaded, confirmed, syncs, write, settle };
}

const elected = { hardState: { term: 2, vote: 2 }, entries: entriesOf({ from: 1, to: 5, term: 2 }) };
const floor = { index: 0, term: 9, partner: null, lostIndex: 0 };

test.each([
  ["a term", { hardState: { term: 4, vote: null } }],
  ["a vote", { hardState: { term: 3, vote: 1 } }],
  ["a partner", { entries: entriesOf({ from: 6, to: 6, term: 2 }), partner: 2 }],
  ["a floor", { floor }],
])("P18 %s is confirmed only after its note is synced, and so are the writes behind it", (_, change) => {
  const { disk, confirmed, write, settle } = scene();
  write({ ...elected, hardState: { term: 3, vote: null } });
  settle();
  write(change);
  write({});
  disk.completeAll();
  expect(confirmed).toEqual([1]);
  settle();
  expect(confirmed).toEqual([1, 2, 3]);
});

test("P18 in any order of writes and syncs, a confirmed change has a durable note, and confirmations keep their order", () => {
  const changes = {
    term: ({ hardState }) => ({ hardState: { term: hardState.term + 1, vote: null } }),
    vote: ({ hardState }) => ({ hardState: { ...hardState, vote: hardState.vote ?? 2 } }),
    partner: ({ partner }) => ({ partner: partner === 2 ? 3 : 2 }),
    floor: (state) => ({ floor: state.floor === null ? floor : null }),
    append: () => ({}),
    empty: () => null,
  };
  const steps = [...Object.keys(changes), "sync", "checkpoint"];
  const exact = ({ hardState, partner, floor }) => JSON.stringify([hardState, partner, floor !== null]);
  for (const row of combinations({ first: ["term", "checkpoint"], second: steps, third: steps, fourth: steps })) {
    const { log, notes, disk, confirmed, syncs, write, settle } = scene();
    const states = [null, { hardState: { term: 3, vote: null }, partner: 2, floor: null, last: 5 }];
    write({ ...elected, hardState: states[1].hardState, partner: 2 });
    settle();
    const stale = [];
    log.onPersisted = (_group, seq) => {
      confirmed.push(seq);
      const durable = exact(notes.crash(() => 0).read(0));
      if (!states.slice(seq).some((state) => exact(state) === durable)) stale.push(seq);
    };
    for (const step of Object.values(row)) {
      if (step === "sync") syncs.shift()?.();
      else if (step === "checkpoint") log.onCheckpoint();
      else {
        const before = states.at(-1);
        const change = changes[step](before);
        const last = before.last + Number(change !== null);
        states.push({ ...before, ...change, last });
        const entries = entriesOf({ from: last, to: last, term: 3 });
        write(change === null ? {} : { entries, partner: before.partner, ...change });
        disk.completeAll();
      }
    }
    settle();
    expect([row, stale, confirmed]).toEqual([row, [], [...states.keys()].slice(1)]);
  }
});

test("P18 a start syncs its note before the core repeats a vote, also beside a new group", () => {
  const { notes, disk, write, settle } = scene();
  write(elected);
  settle();
  write({ hardState: { term: 3, vote: 3 } });
  const survived = notes.crash(() => 0);
  new NotedLog(disk.crash({ unconfirmed: 1 }), survived).loadAll(
    [0, 1].map((group) => ({ group, bootstrap: threeVoters })),
  );
  expect(survived.crash(() => 0).read(0).hardState).toEqual({ term: 3, vote: 3 });
});

test("P18 a truncation syncs its note, even if a later truncation of the batch needs no sync", () => {
  const { log, notes, write, settle } = scene();
  write(elected);
  settle();
  const replace = (seq, index) =>
    writeOf(seq, { group: 0, truncateFrom: index, entries: entriesOf({ from: index, to: index + 1, term: 2 }) });
  log.persist([replace(2, 3), replace(3, 4)]);
  expect(notes.crash(() => 0).read(0).last.index).toBe(2);
});

test("P18 a write that is in flight during a truncation does not note the truncated entries", () => {
  const { notes, disk, write, settle } = scene();
  write(elected);
  settle();
  write({ entries: entriesOf({ from: 6, to: 7, term: 2 }) });
  write({ truncateFrom: 7, entries: entriesOf({ from: 7, to: 7, term: 2 }) });
  disk.completeOne();
  expect(notes.read(0).last.index).toBe(6);
});

test("P18 a note keeps the skipped term, and follows an installed snapshot", () => {
  const first = scene();
  first.write(elected);
  first.settle();
  const { notes, write, settle } = scene({ notes: first.notes.crash(() => 0) });
  const snapshot = { index: 9, term: 2 };
  write({ hardState: elected.hardState, compaction: { compacted: snapshot, snapshot, membership: threeVoters } });
  settle();
  expect(notes.read(0)).toMatchObject({ last: snapshot, termMin: 3 });
});

test("P18 a dropped group is not missing, even if the power fails at once", () => {
  const { log, notes, write, settle } = scene();
  write(elected);
  settle();
  const missing = () =>
    missingLogs(
      notes.crash(() => 0),
      [],
    ).length;
  expect(missing()).toBe(1);
  log.drop([0], 1, () => undefined);
  expect(missing()).toBe(0);
});

test("P18 an append is noted before it is confirmed, and is synced only after a checkpoint, without a wait", () => {
  const { log, notes, disk, write, settle } = scene();
  write(elected);
  settle();
  const seen = [];
  log.onPersisted = () => seen.push([notes.read(0).last.index, notes.syncCount]);
  for (const index of [6, 7, 8, 9]) {
    if (index === 8) log.onCheckpoint();
    write({ entries: entriesOf({ from: index, to: index, term: 2 }) });
    expect(notes.read(0).last.index).toBe(index - 1);
    disk.completeAll();
  }
  expect(seen).toEqual([
    [6, 1],
    [7, 1],
    [8, 2],
    [9, 2],
  ]);
});

test("P18 no power cut around a truncation looks like a loss", () => {
  for (const confirmedWrites of [0, 1, 2, 3]) {
    for (let unconfirmed = 0; unconfirmed + confirmedWrites <= 3; unconfirmed++) {
      for (const survivor of [() => 0, (count) => count - 1]) {
        const { notes, disk, write, settle } = scene();
        write({ ...elected, hardState: { term: 3, vote: null } });
        settle();
        write({ entries: entriesOf({ from: 6, to: 7, term: 2 }) });
        write({ truncateFrom: 3, entries: entriesOf({ from: 3, to: 3, term: 3 }) });
        write({ entries: entriesOf({ from: 4, to: 8, term: 3 }) });
        for (let done = 0; done < confirmedWrites; done++) disk.completeOne();
        const { loaded } = scene({ notes: notes.crash(survivor), disk: disk.crash({ unconfirmed }) });
        expect([confirmedWrites, unconfirmed, loaded.floor]).toEqual([confirmedWrites, unconfirmed, undefined]);
      }
    }
  }
});

test("P18 a group that was lost as a whole gets a floor, which lasts until the core ends it", () => {
  const first = scene();
  first.write({ ...elected, partner: 2 });
  first.settle();
  const expected = { floor: { index: 0, term: 3, partner: 2, lostIndex: 5 }, termMin: 3 };
  const lost = scene({ notes: first.notes.crash(() => 0) });
  expect(lost.loaded).toMatchObject(expected);
  const again = scene({ notes: lost.notes.crash(() => 0), disk: lost.disk.crash() });
  expect(again.loaded).toMatchObject(expected);
  again.write({ floor: null });
  again.settle();
  expect(scene({ notes: again.notes.crash(() => 0), disk: again.disk.crash() }).loaded.floor).toBeUndefined();
});

test("P18 a start notes a vote that reached the log just before a crash", () => {
  const { notes, disk, write, settle } = scene();
  write({ ...elected, partner: 2 });
  settle();
  write({ hardState: { term: 3, vote: 3 }, entries: entriesOf({ from: 6, to: 6, term: 3 }) });
  const restarted = scene({ notes: notes.crash(() => 0), disk: disk.crash({ unconfirmed: 1 }) });
  expect(restarted.notes.crash(() => 0).read(0)).toMatchObject({ hardState: { term: 3, vote: 3 }, partner: null });
});

test("P18 a start reports that a stale note has lost its partner, until a write has named it again", () => {
  const { notes, disk, write, settle } = scene();
  write({ ...elected, partner: 2 });
  settle();
  write({ entries: entriesOf({ from: 6, to: 6, term: 2 }), partner: 2 });
  settle();
  const stale = scene({ notes: notes.crash(() => 0), disk: disk.crash() });
  expect(stale.loaded.lacksPartner).toBe(true);
  stale.write({ floor: null, partner: 2 });
  stale.settle();
  const restarted = scene({ notes: stale.notes.crash(() => 0), disk: stale.disk.crash() });
  expect([restarted.loaded.lacksPartner, restarted.notes.read(0).partner]).toEqual([undefined, 2]);
});

test("P18 a log of an older build gets its note at the start, even if its group stays idle", () => {
  const { disk, write, settle } = scene();
  write(elected);
  settle();
  expect(scene({ disk: disk.crash() }).loaded.lacksPartner).toBe(true);
});

test("P18 a waiting node keeps the commit note that shows its loss", () => {
  const { log, disk, write, settle } = scene();
  write(elected);
  settle();
  log.noteCommitted(0, { index: 4, term: 2 });
  write({ floor: { ...floor, index: 4 } });
  log.noteCommitted(0, { index: 2, term: 2 });
  expect(disk.crash().load(0, threeVoters).committed.index).toBe(4);
});

/** Entries 3 to 5 of term 2 follow a snapshot. The node has entered term 3. */
function logWith(note, changes = {}) {
  const end = { hardState: { term: 3, vote: null }, last: { index: 5, term: 2 } };
  const log = {
    group: 0,
    ...end,
    compacted: { index: 2, term: 1 },
    termRuns: [{ index: 3, term: 2 }],
    committed: null,
  };
  return { ...log, note: { ...end, partner: null, floor: null, termMin: 0, ...note }, ...changes };
}

test.each([
  [{}, false],
  [{ last: { index: 1, term: 1 } }, false],
  [{ last: { index: 4, term: 0 } }, false],
  [{ last: { index: 6, term: 2 } }, true],
  [{ last: { index: 4, term: 3 } }, true],
  [{ hardState: { term: 4, vote: null } }, true],
  [{ hardState: { term: 3, vote: 2 } }, true],
  [{ hardState: { term: 2, vote: 2 } }, false],
  [{ hardState: { term: 1, vote: 2 }, last: { index: 9, term: 1 } }, false],
])("P18 the note %j shows a loss: %p", (note, isLoss) => {
  expect(lossOf(logWith(note)) !== null).toBe(isLoss);
});

test("P18 a loss gives every group a floor, also if the start is interrupted", () => {
  const logs = [
    logWith({ hardState: { term: 7, vote: 2 } }),
    logWith({}, { group: 1 }),
    logWith({ partner: 1 }, { group: 2 }),
  ];
  const found = notesAfterLosses(logs, { partnerInLog: () => null });
  expect([...found].map(([group, note]) => [group, note.floor.term, note.termMin])).toEqual([
    [0, 8, 8],
    [1, 4, 4],
    [2, 4, 4],
  ]);
  const calls = [];
  storeNotes({ write: (group) => calls.push(group), syncNow: () => calls.push("sync") }, found);
  expect(calls).toEqual([1, 2, "sync", 0, "sync"]);
});

const powerCut = ({ notes, disk }) => scene({ notes: notes.crash(() => 0), disk: disk.crash() });

test("P18 a noted floor survives a power cut at once, and the writes in flight do not remove it", () => {
  const running = scene();
  running.write(elected);
  running.log.noteFloors(new Map([0, 7].map((group) => [group, floor])));
  expect(running.notes.crash(() => 0).read(0).floor).toEqual(floor);
  running.settle();
  const { log, loaded } = powerCut(running);
  expect(loaded.floor).toEqual(floor);
  const [missing] = log.loadAll([{ group: 7, bootstrap: threeVoters, firstTerm: 5, firstBoot: 3 }]);
  expect(missing).toMatchObject({ floor, boot: 3, hardState: { term: 5, vote: null } });
});

test("P18 a held floor outlasts the refill until its release", () => {
  const running = scene();
  running.log.holdFloor(0, true);
  running.write({ ...elected, floor });
  running.write({ floor: null });
  running.settle();
  const restarted = powerCut(running);
  expect(restarted.loaded.floor).toMatchObject({ index: 0, term: 0 });
  restarted.log.holdFloor(0, false);
  expect(restarted.notes.read(0).floor).toBeNull();
});
