/** The stored formats of `proa/raft`: the default codec, log entries and snapshots. */
import { expect, test } from "bun:test";
import { deepStrictEqual } from "node:assert";
import { Buffer } from "node:buffer";
import { encodeBatch } from "../../src/raft_app/batch.ts";
import { MachineAdapter } from "../../src/raft_app/machine_adapter.ts";
import { ProposerSessions } from "../../src/raft_app/sessions.ts";
import { messagePack } from "../../src/raft_library.ts";
import { Journal, StableJournal } from "./journal.ts";

/** Written by the first release of `proa/raft`. Later builds must keep reading both. */
const payloadSample = Buffer.from("gAAAAAAAAAAHAAAAAAAAAAEAAAAAAAAAAQAAAAAAAAABAAAACQJpZAAAAAKhYQ==", "base64");
const snapshotSample = Buffer.from(
  "gAAAAG6Ep2JhdGNoZXORg6lkaXJlY3RvcnkHpGJvb3QBpm51bWJlcgGocmVxdWVzdHORhKJpZKJpZKtmaW5nZXJwcmludM7McM6ZqHNlcXVlbmNlAaZyZXN1bHTEAQGoc2VxdWVuY2UBqGlzU3RyZWFtwwAAAAKhYQ==",
  "base64",
);

function apply(adapter: MachineAdapter, payload: Uint8Array): boolean {
  return adapter.apply({ kind: "commands", index: adapter.appliedIndex + 1, term: 1, payload, checksum: 0 });
}

function payloadOf(boot: number, number: number, line: string, id = ""): Uint8Array {
  const command = { requestId: Buffer.from(id), bytes: messagePack.encode(line) };
  return Uint8Array.of(0x80, ...encodeBatch({ directory: 7, boot, number, time: 1 }, [command]));
}

test("the default codec round-trips collections, big integers, dates, bytes and any key", () => {
  const value = {
    map: new Map([[1, new Set([2n ** 70n])]]),
    date: new Date(5),
    bytes: Uint8Array.of(1),
    text: "\ufeffé",
  };
  expect(messagePack.decode(messagePack.encode(value))).toEqual(value);
  const json = '{"__proto__":{"a":1}}';
  expect(JSON.stringify(messagePack.decode(messagePack.encode(JSON.parse(json))))).toBe(json);
  expect(() => messagePack.encode({ pattern: /a/ })).toThrow("RegExp");
});

test("the default codec keeps a leading BOM and lone surrogates in long strings", () => {
  for (const text of ["\ufeff".padEnd(300, "x"), "😀".repeat(100).slice(0, -1)])
    for (const value of [text, [1, text], { text }, { [text]: 1 }, new Map([[text, new Set([text])]])])
      expect(messagePack.decode(messagePack.encode(value))).toEqual(value);
});

test("the default codec keeps a Buffer, and undefined in arrays, maps and sets", () => {
  const value = [
    Buffer.from("hello"),
    Uint8Array.of(1),
    undefined,
    null,
    new Map([[1, undefined]]),
    new Set([undefined]),
  ];
  deepStrictEqual(messagePack.decode(messagePack.encode(value)), value);
  deepStrictEqual(messagePack.decode(messagePack.encode({ body: value[0] })), { body: value[0] });
});

test("the fingerprint of a state does not depend on the order of properties", () => {
  const json = {
    encode: (value: unknown) => Buffer.from(JSON.stringify(value)),
    decode: (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString()),
  };
  for (const codec of [messagePack, json]) {
    const fingerprintOf = (state: unknown): string => {
      const machine = Object.assign(new Journal(), { snapshot: () => state });
      return Buffer.from(new MachineAdapter(machine, codec).fingerprint().next(1000) ?? []).toString("hex");
    };
    expect(fingerprintOf([{ a: 1, b: 2 }])).toBe(fingerprintOf([{ b: 2, c: undefined, a: 1 }]));
    expect(fingerprintOf([{ a: 1, b: 2 }])).not.toBe(fingerprintOf([{ a: 2, b: 1 }]));
  }
});

test("commands are applied while a stable snapshot is read, and do not appear in it", () => {
  const adapter = new MachineAdapter(new StableJournal(), messagePack);
  apply(adapter, payloadSample);
  const source = adapter.snapshot();
  expect(apply(adapter, payloadOf(1, 2, "b", "other"))).toBe(true);
  const copy = new Journal();
  const restored = new MachineAdapter(copy, messagePack);
  const sink = restored.restore(1);
  for (let slice; (slice = source.next(3)) !== null;) sink.push(slice);
  sink.finish();
  expect([copy.lines, restored.sessions.state.requests.map(({ id }) => id)]).toEqual([["a"], ["id"]]);
});

test("duplicates, batches after a gap and batches of an earlier boot are skipped", () => {
  const journal = new Journal();
  const adapter = new MachineAdapter(journal, messagePack);
  const later = [payloadOf(1, 3, "gap"), payloadOf(1, 2, "b"), payloadOf(2, 1, "c"), payloadOf(1, 3, "old")];
  for (const payload of [payloadSample, payloadSample, ...later]) apply(adapter, payload);
  expect(journal.lines).toEqual(["a", "b", "c"]);
});

test("a snapshot can be restored one byte at a time, including its request ids", () => {
  const journal = new Journal();
  const adapter = new MachineAdapter(journal, messagePack);
  const sink = adapter.restore(1);
  for (const byte of snapshotSample.subarray(0, -1)) sink.push(Uint8Array.of(byte));
  expect(() => sink.finish()).toThrow("truncated");
  sink.push(snapshotSample.subarray(-1));
  sink.finish();
  for (const payload of [payloadOf(1, 2, "a", "id"), payloadOf(1, 3, "b")]) apply(adapter, payload);
  expect(journal.lines).toEqual(["a", "b"]);
  expect(() => adapter.restore(9).push(Uint8Array.of(17))).toThrow("unknown format");
});

test("no command is applied while a snapshot iterates over the state", () => {
  const adapter = new MachineAdapter(new Journal(), messagePack);
  const source = adapter.snapshot();
  expect(apply(adapter, payloadSample)).toBe(false);
  while (source.next(3) !== null);
  expect(apply(adapter, payloadSample)).toBe(true);
});

test("the oldest request ids are evicted beyond 100,000 ids or 32 MiB of results", () => {
  for (const [count, result] of [
    [100_000, ""],
    [32, new Uint8Array(1024 * 1024)],
  ] as const) {
    const sessions = new ProposerSessions();
    for (let sequence = 0; sequence <= count; sequence++)
      sessions.remember({ id: String(sequence), fingerprint: 0, sequence, result });
    expect([sessions.find("0"), sessions.find("1")?.sequence]).toEqual([undefined, 1]);
  }
});
