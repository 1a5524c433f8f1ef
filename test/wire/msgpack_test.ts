/** The fields of messages are MessagePack, byte for byte as released builds write it. */
import { expect, test } from "bun:test";
import { CorruptError } from "../../src/lib/errors.ts";
import { messagePack } from "../../src/raft_library.ts";
import { type Field, packFields, unpackFields } from "../../src/wire/msgpack.ts";

const hexOf = (fields: readonly Field[]) => Buffer.from(packFields(fields)).toString("hex");

test("fields are packed in their shortest form", () => {
  expect(hexOf([])).toBe("90");
  expect(hexOf([true, false, 0, 127])).toBe("94c3c2007f");
  expect(hexOf([128, 255])).toBe("92cc80ccff");
  expect(hexOf([256, 65_535])).toBe("92cd0100cdffff");
  expect(hexOf([65_536, 2 ** 32 - 1])).toBe("92ce00010000ceffffffff");
  expect(hexOf([2 ** 32, 2 ** 53 - 1])).toBe("92cf0000000100000000cf001fffffffffffff");
});

test("integers of every bit length round-trip, and agree with a general MessagePack codec", () => {
  for (let bits = 0; bits < 53; bits++) {
    const fields = [2 ** bits, 2 ** (bits + 1) - 1];
    const reader = unpackFields(packFields(fields));
    expect([reader.integer(), reader.integer()]).toEqual(fields);
    expect(messagePack.decode(packFields(fields))).toEqual(fields);
    expect(Buffer.from(messagePack.encode(fields)).toString("hex")).toBe(hexOf(fields));
  }
});

test.each([
  ["no bytes", ""],
  ["a map", "80"],
  ["a string", "a0"],
  ["a missing field", "9201"],
  ["a truncated integer", "91cd01"],
  ["a byte after the array", "910101"],
  ["a negative integer", "91ff"],
  ["an integer of 2^53", "91cf0020000000000000"],
  ["a nested array", "9190"],
])("rejects %s", (_, hex) => {
  expect(() => unpackFields(Buffer.from(hex, "hex"))).toThrow(CorruptError);
});
