import { expect, test } from "bun:test";
import { Causes } from "../../src/events/causes.ts";
import { eventJson, type NodeEvent, readEventJson, type ReceivedEvent, CausalTimeline } from "../../src/events/mod.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { runSeed } from "../../src/sim/mod.ts";
import { samples } from "./samples.ts";

/** What the nodes of a simulated cluster tell, in the order in which it really happened. */
function eventsOf(seed: number, faults?: readonly "partitions"[]): readonly NodeEvent[] {
  const events: NodeEvent[] = [];
  const size = { nodes: 3, clients: 2, faultsMs: 1500 };
  runSeed(seed, faults === undefined ? size : { ...size, faults }, null, (event) => events.push(event));
  return events;
}

/** The event as a client gets it from a node whose clock is wrong by `offsetMs`. */
function received(event: NodeEvent, offsetMs: number): ReceivedEvent {
  const read = readEventJson(eventJson({ ...event, time: Date.UTC(2026) + event.time + offsetMs }));
  if (read === null) throw new Error("the JSON of an event cannot be read");
  return read;
}

const nameOf = ({ node, boot, number }: Pick<NodeEvent, "node" | "boot" | "number">): string =>
  `${node}/${boot}-${number}`;

function placesOf(events: readonly ReceivedEvent[]): ReadonlyMap<string, number> {
  return new Map(events.map(({ json, number }, at) => [nameOf({ ...json, number }), at]));
}

test("every inferred cause happened before its effect", () => {
  let pairs = 0;
  const wrong: string[] = [];
  for (const seed of [1, 2]) {
    const events = eventsOf(seed, ["partitions"]);
    const order = new Map(events.map((event, at) => [event, at]));
    const causes = new Causes();
    for (const event of events) causes.add(event);
    for (const event of events) {
      for (const cause of causes.of(event)) {
        pairs++;
        if ((order.get(cause) ?? 0) > (order.get(event) ?? 0)) wrong.push(`${cause.kind} after ${event.kind}`);
      }
    }
  }
  expect(wrong).toEqual([]);
  expect(pairs).toBeGreaterThan(100);
}, 60_000);

test("causal order and per-node order are preserved despite clock skew", () => {
  const random = seededRandom(7);
  const wrong: string[] = [];
  for (const seed of [4, 5]) {
    const events = eventsOf(seed);
    const causes = new Causes();
    for (const event of events) causes.add(event);
    for (const spreadMs of [20, 5000, 86_400_000]) {
      const offsets = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].map(() => random.integer(0, spreadMs));
      const timeline = new CausalTimeline();
      for (const event of events) timeline.add(received(event, offsets[event.node] ?? 0));
      const places = placesOf(timeline.take());
      const placeOf = (event: NodeEvent): number => places.get(nameOf(event)) ?? -1;
      expect(places.size).toBe(events.length);
      const newest = new Map<number, number>();
      for (const event of events) {
        const before = [...causes.of(event).map(placeOf), newest.get(event.node) ?? -1];
        if (Math.max(...before) >= placeOf(event)) wrong.push(`${event.kind} of node ${event.node} is too early`);
        newest.set(event.node, placeOf(event));
      }
    }
  }
  expect(wrong).toEqual([]);
}, 60_000);

test("with accurate clocks, events are ordered by time", () => {
  const timeline = new CausalTimeline();
  const [first, second, third] = samples;
  if (first === undefined || second === undefined || third === undefined) throw new Error("there are no samples");
  timeline.add(received({ ...first, node: 1, time: 10 }, 0));
  timeline.add(received({ ...second, node: 1, time: 30 }, 0));
  timeline.add(received({ ...third, node: 2, time: 20 }, 0));
  expect(timeline.take().map(({ json }) => json.node)).toEqual([1, 2, 1]);
});

test("an event is held until it is due, unless a due event depends on it", () => {
  const ask = samples.find(({ kind }) => kind === "votes-asked");
  const vote = samples.find(({ kind }) => kind === "vote-granted");
  if (ask === undefined || vote === undefined) throw new Error("there are no samples");
  const timeline = new CausalTimeline();
  const asked = received({ ...ask, node: 2, number: 1 }, 3000);
  const later = received({ ...ask, node: 2, number: 2 }, 3010);
  const granted = received({ ...vote, node: 1 }, 0);
  for (const event of [asked, later, granted]) timeline.add(event);
  expect(timeline.take((event) => event === granted)).toEqual([asked, granted]);
  expect(timeline.take(() => false)).toEqual([]);
  expect(timeline.take()).toEqual([later]);
});

test("events from a newer version keep their text, and malformed events parse as null", () => {
  const [sample] = samples;
  if (sample === undefined) throw new Error("there are no samples");
  const json = eventJson(sample);
  expect(readEventJson(json)?.known).toEqual(sample);
  expect(readEventJson({ ...json, kind: "teleported" })).toMatchObject({ known: null, json: { text: json.text } });
  expect(readEventJson({ ...json, facts: {} })?.known).toBe(null);
  for (const broken of [null, 7, {}, { ...json, id: "x" }, { ...json, time: "soon" }, { ...json, facts: [] }])
    expect(readEventJson(broken)).toBe(null);
});
