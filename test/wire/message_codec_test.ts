/** The numbers and fields of messages, as the previous release sends them. */
import { expect, test } from "bun:test";
import type { Message, MessageKind } from "../../src/raft/mod.ts";
import { fieldsOf, kindNumber, messageOf } from "../../src/wire/message_codec.ts";
import { packFields, unpackFields } from "../../src/wire/msgpack.ts";
import { hexOf } from "./damage.ts";

const id = { index: 7, term: 1 };
const payload = Uint8Array.of(1);
const membership = {
  voters: [1],
  outgoing: [],
  learners: [],
  learnersNext: [],
  retired: [],
  servers: [],
  directories: [],
};
const envelope = { group: 0, from: 1, to: 2, term: 9, directory: 8 };

const released: Record<MessageKind, readonly [object, string]> = {
  RequestPreVote: [{ lastLog: id }, "01 9409080701"],
  RequestPreVoteResponse: [{ granted: true, campaignTerm: 3 }, "02 940908c303"],
  RequestVote: [{ lastLog: id, transfer: true }, "03 9509080701c3"],
  RequestVoteResponse: [{ granted: true }, "04 930908c3"],
  AppendEntries: [{ previous: id, entries: [], commitIndex: 3, session: 4 }, "05 96090807010304"],
  AppendEntriesResponse: [
    { session: 3, boot: 4, outcome: { kind: "rejected", previousIndex: 5, hint: id } },
    "06 980908030402050701",
  ],
  Heartbeat: [
    { commitIndex: 3, round: 4, session: 5, leaseMs: 6, quiescent: true },
    "07 9609080304cf0000000700000005c3",
  ],
  HeartbeatResponse: [{ round: 3, session: 4, boot: 5 }, "08 950908030405"],
  ReadIndex: [{ request: 3, boot: 4, lease: true }, "09 9509080304c3"],
  ReadIndexResponse: [{ request: 3, boot: 4, index: 5, lease: false }, "0a 960908030405c2"],
  TimeoutNow: [{}, "0b 920908"],
  InstallSnapshot: [
    { session: 3, snapshot: id, bytes: 5, offset: 4, membership, chunk: payload },
    "0c 990908030701050413cec0418a00",
  ],
  InstallSnapshotResponse: [{ session: 3, boot: 4, index: 5, received: 6 }, "0d 970908030405c306"],
  Removed: [{}, "0e 920908"],
  DirectoryRefused: [{ refused: 3 }, "0f 93090803"],
  Pulse: [{ boot: 3 }, "10 93090803"],
  HealthReport: [{ payload }, "11 930908cea505df1b"],
  Propose: [{ payload }, "12 930908cea505df1b"],
  RequestLogEnd: [{ invites: true }, "14 930908c3"],
  LogEnd: [{ lastLog: id }, "15 9409080701"],
  LeaderStored: [{ index: 3, boot: 4, counted: 5 }, "16 950908030405"],
  Placement: [{ payload }, "17 930908cea505df1b"],
};

test("every message has its released number and head", () => {
  for (const [kind, [own, hex]] of Object.entries(released)) {
    const message = { kind, ...envelope, ...own } as Message;
    expect(`${hexOf(Uint8Array.of(kindNumber(message.kind)))} ${hexOf(packFields(fieldsOf(message)))}`).toBe(hex);
  }
});

test.each(["ReadIndex", "ReadIndexResponse"] as const)("to 0.7.0, `forFloor` in a %s is another boot count", (kind) => {
  const plain = { kind, ...envelope, ...released[kind][0], boot: 1.8e12 } as Message;
  const marked = { ...plain, forFloor: true };
  expect(fieldsOf(marked)).toEqual(fieldsOf(plain).with(3, 2 ** 52 + 1.8e12));
  const noEntries = { table: new Uint8Array(), payloads: new Uint8Array() };
  for (const message of [plain, marked])
    expect(messageOf(kindNumber(kind), envelope, unpackFields(packFields(fieldsOf(message))), noEntries)).toEqual(
      message,
    );
});
