/** Streams share the encoding of large changes only if the changes are equal. */
import { expect, test } from "bun:test";
import { written } from "../../../src/lib/byte_writer.ts";
import { EventBatch } from "../../../src/protocols/rest/watch/event_batch.ts";
import { writeChangesResponse } from "../../../src/wire/mod.ts";

function responseOf(value: string, revision: number): Uint8Array {
  const state = { createRevision: 2, modRevision: 2, version: 1, lease: 0, value: Buffer.from(value) };
  const changes = [{ key: Buffer.from("k"), state, previous: null }];
  return written(writeChangesResponse, { revision, next: { revision: revision + 1, skip: 0 }, changes });
}

test("equal large changes are encoded once, and a revision that continues is marked for its own stream", () => {
  const large = "v".repeat(20_000);
  const [after, within] = [
    { revision: 3, skip: 0 },
    { revision: 2, skip: 1 },
  ];
  const batch = EventBatch.of(responseOf(`${large}a`, 2));
  expect(EventBatch.of(responseOf(`${large}a`, 9)).encode(after)).toBe(batch.encode(after));
  expect(Buffer.from(EventBatch.of(responseOf(`${large}b`, 2)).encode(after)).toString()).toContain('vb"');
  expect(Buffer.from(batch.encode(within)).toString()).toMatch(/^data: .*"more":true}\n\n$/);
  expect(Buffer.from(batch.encode(after)).toString()).toStartWith("id: 2\n");
});
