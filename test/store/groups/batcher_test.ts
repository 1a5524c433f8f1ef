/** The batcher: which requests are copied, which are used in place, and their order. */
import { expect, test } from "bun:test";
import { storeFormat } from "../../../src/store/groups/store_machine.ts";
import { Batcher } from "../../../src/driver/batcher.ts";
import { payloadVersion } from "../../../src/wire/mod.ts";

const large = 20_000;

/** Commands in a buffer with a header before them, as a frame brings them. */
function inFrame(fill: number, length: number): Uint8Array {
  return new Uint8Array(8 + length).fill(fill).subarray(8);
}

const part = { count: 1, done: (): void => undefined };

function payloadsOf(batcher: Batcher): Uint8Array[] {
  const payloads: Uint8Array[] = [];
  for (let batch = batcher.peek(); batch !== undefined; batch = batcher.peek()) {
    payloads.push(batch.payload);
    batcher.drop();
  }
  return payloads;
}

test("small requests are copied into one payload, so their buffers can be reused immediately", () => {
  const batcher = new Batcher(1024 * 1024, storeFormat);
  const commands = inFrame(1, 3);
  batcher.add({ commands, count: 1, owned: true }, part);
  batcher.add({ commands: inFrame(2, 2), count: 1 }, part);
  commands.fill(9);
  expect(payloadsOf(batcher)).toEqual([Uint8Array.of(payloadVersion, 1, 1, 1, 2, 2)]);
});

test("a large owned request becomes a payload without a copy, and order is preserved", () => {
  const batcher = new Batcher(1024 * 1024, storeFormat);
  const commands = inFrame(2, large);
  batcher.add({ commands: inFrame(1, 3), count: 1, owned: true }, part);
  batcher.add({ commands, count: 1, owned: true }, part);
  batcher.add({ commands: inFrame(3, 1), count: 1, owned: true }, part);
  const [before, adopted, after] = payloadsOf(batcher);
  expect([before, after]).toEqual([Uint8Array.of(payloadVersion, 1, 1, 1), Uint8Array.of(payloadVersion, 3)]);
  expect(adopted?.buffer).toBe(commands.buffer);
  expect([adopted?.length, adopted?.[0], adopted?.[1]]).toEqual([1 + large, payloadVersion, 2]);
});

test("a large borrowed request is copied, and the preceding bytes of its buffer are unchanged", () => {
  const batcher = new Batcher(1024 * 1024, storeFormat);
  const commands = inFrame(2, large);
  batcher.add({ commands, count: 1 }, part);
  commands.fill(9);
  const [payload] = payloadsOf(batcher);
  expect(payload?.subarray(0, 3)).toEqual(Uint8Array.of(payloadVersion, 2, 2));
  expect(new Uint8Array(commands.buffer, 0, 8)).toEqual(new Uint8Array(8).fill(2));
});
