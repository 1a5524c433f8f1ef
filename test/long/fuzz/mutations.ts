/** Ways to damage valid input. */
import type { Random } from "../../../src/lib/random.ts";
import { concat, type Part } from "../../net/http/wire_bytes.ts";

const edgeBytes = [0, 1, 10, 13, 32, 34, 37, 92, 0x7f, 0x80, 0xff];
const edgeNumbers = [-(2n ** 63n), -1n, 0n, 2n ** 32n, 2n ** 53n, 2n ** 63n - 1n, 2n ** 64n].map(String);
const edgeValues = [...edgeNumbers, "1.5", "null", "[null]", "{}", '""', `"${"A".repeat(90_000)}"`];
const minusOneVarint = [...Array<number>(9).fill(0xff), 1];

export function truncations(input: Buffer): readonly Buffer[] {
  return Array.from({ length: input.length - 1 }, (_, at) => input.subarray(0, at + 1));
}

/** Replaces each scalar of a JSON text with each edge value. */
export function edgeFields(input: Buffer): readonly Buffer[] {
  return [...input.toString("latin1").matchAll(/(?<=":)(?:"[^"]*"|\w+)/g)].flatMap(({ index, 0: found }) =>
    edgeValues.map((value) => concat(input.subarray(0, index), value, input.subarray(index + found.length))),
  );
}

/** Applies one to three random changes. */
export function mutated(input: Buffer, random: Random): Buffer {
  const pick = <T>(items: readonly T[]): T => items[random.integer(0, items.length - 1)] as T;
  let bytes = input;
  for (let changes = random.integer(1, 3); changes > 0; changes--) {
    const at = random.integer(0, bytes.length);
    const span = random.integer(1, 8);
    const [removed, inserted] = pick<readonly [number, Part]>([
      [1, [pick(edgeBytes)]],
      [1, [random.integer(0, 255)]],
      [1, [(bytes[at] ?? 0) ^ (1 << (span - 1))]],
      [span, Buffer.alloc(span, pick(edgeBytes))],
      [1, pick<Part>([minusOneVarint, pick(edgeNumbers)])],
      [span, ""],
      [0, bytes.toString("latin1", at, at + span).repeat(pick([1, 2, 2000]))],
    ]);
    bytes = concat(bytes.subarray(0, at), inserted, bytes.subarray(at + removed));
  }
  return bytes;
}
