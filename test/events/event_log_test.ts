import { expect, test } from "bun:test";
import { allKinds, type EventContent, EventLog, kindsNamed } from "../../src/events/mod.ts";
import { sampleOf } from "./samples.ts";

const everything = new Set(allKinds);

/** A log on a clock that stands until it is moved. */
function newLog(): { readonly log: EventLog; readonly clock: { now: number } } {
  const clock = { now: 1_000_000 };
  return { log: new EventLog({ node: 2, boot: 3, space: "default", timeOfDay: () => clock.now }), clock };
}

const stored = (last: number): EventContent => ({
  kind: "entries-stored",
  term: 5,
  facts: { first: last, last, entryTerm: 5 },
});

test("events can be read in order, filtered by kind and paginated", () => {
  const { log } = newLog();
  log.addAll([sampleOf("elected"), stored(7), sampleOf("noop-appended"), stored(8)]);
  const read = (after: number, max: number, wanted = everything): readonly (string | number)[] => {
    const page = log.read({ after, wanted, max });
    return [...page.events.map(({ number, kind }) => `${number} ${kind}`), page.next];
  };
  expect(read(0, 3)).toEqual(["1 elected", "2 entries-stored", "3 noop-appended", 3]);
  expect(read(3, 3)).toEqual(["4 entries-stored", 4]);
  expect(read(0, 9, new Set(["entries-stored"]))).toEqual(["2 entries-stored", "4 entries-stored", 4]);
  expect(log.numberBeforeLast(1, new Set(kindsNamed("Election")))).toBe(0);
  expect(log.numberBeforeLast(2, everything)).toBe(2);
});

test("load does not evict election events, and is summarized as one event per second", () => {
  const { log, clock } = newLog();
  const store = (count: number, from: number): void => {
    for (let index = from; index < from + count; index++) log.add(stored(index));
    clock.now += 1000;
  };
  log.add(sampleOf("elected"));
  const seconds = 300;
  for (let second = 0; second < seconds; second++) store(1000, 1000 * second + 1);
  log.flushSkipped(5);
  const { events, hasGap } = log.read({ after: 0, wanted: everything, max: Infinity });
  expect(events[0]?.kind).toBe("elected");
  expect(events.length).toBeLessThan(5000);
  expect(hasGap).toBe(true);
  expect(log.read({ after: 0, wanted: new Set(["elected"]), max: 9 }).hasGap).toBe(false);
  expect(events.at(-1)).toMatchObject({
    kind: "flow-skipped",
    facts: { count: 980, firstIndex: 299_021, lastIndex: 300_000 },
  });

  // Once it is over, every step is told again.
  const quietFrom = log.last;
  store(20, 300_001);
  store(150, 300_021);
  const later = log.read({ after: quietFrom, wanted: everything, max: Infinity }).events;
  expect(later.map(({ kind }) => kind)).toEqual(later.map(() => "entries-stored"));
  expect(later).toHaveLength(170);
});

test("a listener receives each event until it unsubscribes", () => {
  const { log } = newLog();
  const heard: string[] = [];
  const stop = log.onEvent(({ kind }) => heard.push(kind));
  log.add(sampleOf("elected"));
  stop();
  log.add(sampleOf("removed"));
  expect(heard).toEqual(["elected"]);
});
