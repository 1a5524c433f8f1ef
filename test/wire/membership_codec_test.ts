/** The membership codec: valid configurations round-trip, and invalid encodings are rejected. */
import { describe, expect, test } from "bun:test";
import { CorruptError } from "../../src/lib/errors.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { newMembership, type Membership } from "../../src/raft/mod.ts";
import { decodeMembership, encodeMembership } from "../../src/wire/mod.ts";
import { accepts, damaged, hexOf } from "./damage.ts";
import { sampleMembership } from "./sample_messages.ts";

const simple = newMembership({ voters: [1, 2, 3], learners: [9] });

/** The bytes that a proa without checks would write. */
function unchecked(
  { voters, outgoing, learners, learnersNext, retired, servers, directories }: Membership,
  version: 1 | 2 = 2,
): Uint8Array {
  const u16 = (value: number): number[] => [value >>> 8, value & 0xff];
  const u32 = (value: number): number[] => [...u16(value >>> 16), ...u16(value & 0xffff)];
  const text = (value: string): number[] => {
    const bytes = new TextEncoder().encode(value);
    return [...u16(bytes.length), ...bytes];
  };
  return Uint8Array.from([
    version,
    ...[voters, outgoing, learners, learnersNext, retired].flatMap((ids) => [...u16(ids.length), ...ids.flatMap(u32)]),
    ...u16(servers.length),
    ...servers.flatMap(({ id, replicate, service }) => [...u32(id), ...text(replicate), ...text(service)]),
    ...(version === 1 ? [] : u16(directories.length)),
    ...directories.flatMap(({ id, directory }) => [
      ...u32(id),
      ...u32(Math.floor(directory / 0x1_0000_0000)),
      ...u32(directory % 0x1_0000_0000),
    ]),
  ]);
}

describe("the membership codec", () => {
  for (const [what, membership] of [
    ["simple", simple],
    ["joint", sampleMembership],
    ["maximum node id", newMembership({ voters: [0xffff_ffff] })],
  ] as const) {
    test(`round-trips a configuration: ${what}`, () => {
      const bytes = encodeMembership(membership);
      expect(decodeMembership(bytes)).toEqual(membership);
      expect(hexOf(bytes)).toBe(hexOf(unchecked(membership)));
    });
  }

  const members = (count: number): number[] => Array.from({ length: count }, (_, position) => position + 1);
  const server = { id: 1, replicate: "a:1", service: "a:2" };
  const illegal: readonly (readonly [string, Partial<Membership>])[] = [
    ["an empty voter set", { voters: [], learners: [] }],
    ["a configuration with only outgoing voters", { voters: [], outgoing: [1], learners: [] }],
    ["a duplicate voter", { voters: [1, 1, 2] }],
    ["unsorted voters", { voters: [2, 1] }],
    ["a voter with id 0", { voters: [0, 1] }],
    ["a voter that is also a learner", { learners: [3] }],
    ["an outgoing voter that is also a learner", { outgoing: [9] }],
    ["a pending learner that is not an outgoing voter", { outgoing: [4], learnersNext: [5] }],
    ["a pending learner that remains a voter", { outgoing: [1], learnersNext: [1] }],
    ["a pending learner outside a joint configuration", { learnersNext: [4] }],
    ["a retired voter", { retired: [2] }],
    ["a retired learner", { retired: [9] }],
    ["a retired outgoing voter", { outgoing: [5], retired: [5] }],
    ["an address of a non-member", { servers: [{ ...server, id: 8 }] }],
    ["two addresses for one node", { servers: [server, server] }],
    ["an oversized address", { servers: [{ ...server, replicate: "x".repeat(301) }] }],
    ["a directory of a non-member", { directories: [{ id: 8, directory: 1 }] }],
    ["two directories for one node", { directories: [1, 2].map((directory) => ({ id: 1, directory })) }],
    ["a directory number of 0", { directories: [{ id: 1, directory: 0 }] }],
    ["65 members", { voters: members(60), learners: [61, 62, 63, 64, 65] }],
  ];
  for (const [what, change] of illegal) {
    test(`M6: rejects ${what} when encoding and decoding`, () => {
      const membership = { ...simple, ...change };
      expect(() => decodeMembership(unchecked(membership))).toThrow(CorruptError);
      expect(() => encodeMembership(membership)).toThrow("cannot encode a configuration");
    });
  }

  test("rejects an address that is not UTF-8", () => {
    const bytes = unchecked({ ...simple, servers: [server] });
    bytes[bytes.length - 3] = 0xff;
    expect(() => decodeMembership(bytes)).toThrow("not UTF-8");
  });

  test("X4: rejects an unknown version and names it in the error", () => {
    const bytes = encodeMembership(simple);
    for (const version of [0, 3]) {
      bytes[0] = version;
      expect(() => decodeMembership(bytes)).toThrow(`a configuration of version ${version}`);
    }
  });

  test("decodes version 1, which has no directory numbers", () => {
    const older = { ...sampleMembership, directories: [] };
    expect(decodeMembership(unchecked(older, 1))).toEqual(older);
  });

  test("accepts mutated bytes only if they are the canonical encoding of a configuration", () => {
    const random = seededRandom(7);
    for (const bytes of damaged(encodeMembership(sampleMembership), random, 2000)) {
      const taken = accepts(() => decodeMembership(bytes));
      if (taken) expect(hexOf(encodeMembership(decodeMembership(bytes)))).toBe(hexOf(bytes));
    }
  });
});
