/** The table of log commands: the bytes that 0.3.0 wrote, and the rules that each row declares. */
import { expect, test } from "bun:test";
import { commandsIn } from "../../cli/commands/log/entry_text.ts";
import { missingForCommands } from "../../src/auth/permission_checks.ts";
import { Rights } from "../../src/auth/rights.ts";
import { type ByteWriter, written } from "../../src/lib/bytes/byte_writer.ts";
import { checkFormat, decode, encode } from "../../src/lib/bytes/codec.ts";
import { seededRandom } from "../../src/lib/random.ts";
import * as wire from "../../src/wire/mod.ts";
import { accepts, damaged, hexOf } from "./damage.ts";

const { commandKinds, commandTable, supportedLevel } = wire;

const [key, value] = [Uint8Array.of(0x6b), Uint8Array.of(0x76)];
const right = { access: "write", space: "s", start: key, end: null } as const;
const put = written((w) => wire.writePut(w, { key, value, ifRevision: null }));
const get = written((w) => wire.writeGet(w, key));
const revoke = written((w) => wire.writeLease(w, { kind: "revoke", id: 7 }));

/** Commands of each kind with their bytes in hex. These bytes are in released logs, so they never change. */
const samples: Record<wire.CommandKind, readonly (readonly [(writer: ByteWriter) => void, string])[]> = {
  put: [
    [(w) => wire.writePut(w, { key, value, ifRevision: 0, ttlMs: 1000 }), "01110000000c00000000000003e800016b76"],
    [
      (w) => wire.writePut(w, { key, value, ifRevision: 3, lease: 7 }),
      "010a000000140000000000000003000000000000000700016b76",
    ],
  ],
  delete: [[(w) => wire.writeDelete(w, { key, ifRevision: 3 }), "02020000000b000000000000000300016b"]],
  deleteRange: [[(w) => wire.writeDeleteRange(w, { start: key, end: value }), "02040000000600016b000176"]],
  compact: [
    [(w) => wire.writeCompact(w, { revision: 5, retain: false }), "0300000000080000000000000005"],
    [(w) => wire.writeCompact(w, { revision: 5, retain: true }), "030000000009000000000000000501"],
  ],
  set: [
    [
      (w) => wire.writeSet(w, { history_revisions: 9, request_bytes: 2048 }),
      "040000000012010000000000000009040000000000000800",
    ],
  ],
  txn: [
    [
      (w) =>
        wire.writeTxn(w, { compare: [{ key, target: "version", relation: "<", operand: 2 }], then: put, else: put }),
      "05000000002a01010200016b0000000800000000000000020000000a01000000000400016b7601000000000400016b76",
    ],
  ],
  query: [[(w) => wire.writeTxnQuery(w, get), "06000000000601000000016b"]],
  once: [
    [
      (w) => wire.writeOnce(w, { born: 1, session: "s", seq: 2, commands: put }),
      "07000000001c01730000000000000001000000000000000201000000000400016b76",
    ],
  ],
  lease: [
    [
      (w) => wire.writeLease(w, { kind: "grant", id: 7, ttlMs: 1000 }),
      "08000000001101000000000000000700000000000003e8",
    ],
    [(w) => wire.writeLease(w, { kind: "renew", id: 7 }), "080000000009020000000000000007"],
    [(w) => wire.writeLease(w, { kind: "revoke", id: 7 }), "080000000009030000000000000007"],
    [
      (w) => wire.writeLease(w, { kind: "expire", id: 7, renewal: 2 }),
      "0800000000110400000000000000070000000000000002",
    ],
    [
      (w) => wire.writeLease(w, { kind: "checkpoint", leases: [{ id: 7, renewal: 2, remainingMs: 3 }] }),
      "08000000001905000000000000000700000000000000020000000000000003",
    ],
    [
      (w) => wire.writeLease(w, { kind: "grant", id: 7, ttlMs: 1000, etcd: { alias: -2n } }),
      "08000000001906000000000000000700000000000003e8fffffffffffffffe",
    ],
  ],
  level: [[(w) => wire.writeLevel(w, 4), "1000000000080000000000000004"]],
  rules: [
    [
      (w) => wire.writeRules(w, [{ kind: "enable", secret: value }, { kind: "disable" }]),
      "11000000000f010000000000017602000000000000",
    ],
    [(w) => wire.writeRules(w, [{ kind: "addUser", name: "é", secret: value }]), "11000000000a030002c3a90000000176"],
    [(w) => wire.writeRules(w, [{ kind: "setPassword", name: "u", secret: value }]), "110000000009040001750000000176"],
    [(w) => wire.writeRules(w, [{ kind: "deleteUser", name: "u" }]), "1100000000080500017500000000"],
    [(w) => wire.writeRules(w, [{ kind: "addRole", name: "r" }]), "1100000000080600017200000000"],
    [(w) => wire.writeRules(w, [{ kind: "deleteRole", name: "r" }]), "1100000000080700017200000000"],
    [(w) => wire.writeRules(w, [{ kind: "giveRole", name: "u", role: "r" }]), "110000000009080001750001720000"],
    [(w) => wire.writeRules(w, [{ kind: "takeRole", name: "u", role: "r" }]), "110000000009090001750001720000"],
    [
      (w) => wire.writeRules(w, [{ kind: "allow", name: "r", right }]),
      "1100000000110a000172000000000200017300016b0000",
    ],
    [
      (w) => wire.writeRules(w, [{ kind: "forbid", name: "r", right: { ...right, end: value } }]),
      "1100000000120b000172000000000200017300016b000176",
    ],
  ],
  as: [[(w) => wire.writeAsUser(w, "u", revoke), "120000000012000175080000000009030000000000000007"]],
  space: [
    [
      (w) => wire.writeSpaceChange(w, { kind: "create", name: "s", founders: [1, 2], voters: null, quotaBytes: 9 }),
      "1300000000170100017300020000000100000002000000000000000009",
    ],
    [(w) => wire.writeSpaceChange(w, { kind: "change", id: 1, voters: [2] }), "13000000000d02000000010101000100000002"],
    [
      (w) => wire.writeSpaceChange(w, { kind: "change", id: 1, voters: null, quotaBytes: 0 }),
      "13000000000f020000000103000000000000000000",
    ],
    [(w) => wire.writeSpaceChange(w, { kind: "remove", id: 1 }), "1300000000050300000001"],
    [
      (w) =>
        wire.writeSpaceChange(w, {
          kind: "create",
          name: "s",
          founders: [1],
          voters: null,
          quotaBytes: 0,
          wallTimeMs: 7,
        }),
      "13000000001b010001730001000000010000000000000000000000000000000007",
    ],
    [
      (w) => wire.writeSpaceChange(w, { kind: "remove", id: 1, end: { highest: 7, unconfirmed: [2] } }),
      "13000000001303000000010000000000000007000100000002",
    ],
    [(w) => wire.writeSpaceChange(w, { kind: "founded", id: 1, holders: [2] }), "13000000000b0400000001000100000002"],
    [(w) => wire.writeSpaceChange(w, { kind: "release", id: 1, nodes: [2] }), "13000000000b0500000001000100000002"],
  ],
  within: [
    [
      (w) => wire.writeWithRights(w, [right], revoke),
      "14000000001a00010200017300016b0000080000000009030000000000000007",
    ],
  ],
  records: [
    [(w) => wire.writeRecordChanges(w, [{ name: "n", value: "v" }]), "1500000000070100016e000176"],
    [
      (w) => wire.writeRecordChanges(w, [{ name: "n", value: null, ifRevision: 0 }]),
      "15000000000c0200016e0000000000000000",
    ],
  ],
  time: [[(w) => wire.writeTime(w, 1_800_000_000), "160000000008000000006b49d200"]],
  evict: [[(w) => wire.writeEvict(w, 5), "1700000000080000000000000005"]],
  author: [[(w) => wire.writeAuthor(w, "ada"), "1800000000050003616461"]],
  seal: [[(w) => wire.writeSeal(w, {}), "190000000000"]],
  types: [
    [
      (w) =>
        wire.writeTypeChanges(w, [
          { key, type: { type: "list", slashes: [1], numbers: [2] } },
          { key: value, type: null },
        ]),
      "1a000000001500016b030400010001000000010000000200017604",
    ],
  ],
  deployment: [
    [
      (w) => wire.writeDeployment(w, { prefix: key, restores: 3, undoneTo: 5 }),
      "1b000000001200000000000000000300000000000000056b",
    ],
    [
      (w) => wire.writeDeployment(w, { prefix: key, restores: 0, undoneTo: 0, subject: 6, check: "failed" }),
      "1b000000001b03000000000000000000000000000000000000000000000006016b",
    ],
  ],
  erase: [[(w) => wire.writeErase(w, 5), "1c00000000080000000000000005"]],
};

/** The first sample of each kind that a payload can hold. */
const firstSamples = commandKinds
  .filter((kind) => !["query", "types", "deployment"].includes(kind))
  .flatMap((kind) =>
    samples[kind].slice(0, 1).map(([write]) => ({ kind, ...commandTable[kind], command: written(write) })),
  );

function verdict(command: Uint8Array, limits: Partial<wire.CommandLimits>): string {
  const check = wire.validateCommands(command, { ...wire.defaultCommandLimits, ...limits });
  return check.ok ? "ok" : check.code;
}

test("every command has a sample and a number of its own", () => {
  expect(Object.keys(samples)).toEqual([...commandKinds]);
  const numbers = commandKinds.filter((kind) => kind !== "deleteRange").map((kind) => commandTable[kind].number);
  expect(new Set(numbers).size).toBe(numbers.length);
});

test("every command has its released bytes, which decode to the same command", () => {
  for (const kind of commandKinds)
    for (const [write, hex] of samples[kind]) {
      expect(hexOf(written(write))).toBe(hex);
      const cursor = new wire.CommandCursor(written(write));
      expect([cursor.next(), cursor.kind, cursor.isAtEnd]).toEqual([true, kind, true]);
      const { body } = commandTable[kind] as Partial<wire.CommandDefinition>;
      if (body !== undefined) expect(encode(body, decode(body, cursor.body()))).toEqual(cursor.body());
    }
});

test("a follower's format check accepts exactly the bodies that can be decoded", () => {
  const random = seededRandom(1);
  for (const kind of commandKinds) {
    const { body } = commandTable[kind] as Partial<wire.CommandDefinition>;
    if (body === undefined) continue;
    for (const [write] of samples[kind])
      for (const bytes of damaged(written(write).subarray(6), random, 30))
        expect(accepts(() => checkFormat(body, bytes))).toBe(accepts(() => decode(body, bytes)));
  }
});

test("a follower rejects a command whose number is not in the table", () => {
  const known = new Set<number>(commandKinds.map((kind) => commandTable[kind].number));
  for (let number = 0; number < 256; number++) {
    const reason = wire.unsupportedPayloadReason(Uint8Array.of(wire.payloadVersion, number, 0, 0, 0, 0, 0));
    expect(reason === `unknown kind ${number}`).toBe(!known.has(number));
  }
});

test("a request may hold a client's command from its level on, and never a leader's command", () => {
  for (const { kind, level: needed, sender, command } of firstSamples)
    for (let level = 0; level <= supportedLevel; level++) {
      const isAccepted = level >= needed && sender !== "leader" && sender !== "proposer";
      expect([kind, level, verdict(command, { level, isOtherSpace: kind === "seal" }) === "ok"]).toEqual([
        kind,
        level,
        isAccepted,
      ]);
    }
});

test("only the default space accepts changes to users, spaces and records, and only another space a seal", () => {
  const rejected = firstSamples.filter(
    ({ command }) =>
      verdict(command, { level: supportedLevel }) !== verdict(command, { level: supportedLevel, isOtherSpace: true }),
  );
  expect(rejected.map(({ kind }) => kind)).toEqual(["rules", "space", "records", "seal"]);
});

test("a user without permissions may send only lease commands", () => {
  const allowed = firstSamples.filter(({ command }) => missingForCommands(command, Rights.none) === null);
  expect(allowed.map(({ kind }) => kind)).toEqual(["lease", "as", "within"]); // the last two hold a lease command
});

test("only the leader's own commands are exempt from the access policy", () => {
  const exempt = commandKinds.flatMap((kind) =>
    samples[kind].flatMap(([write], at) =>
      wire.isLeaderCommand(kind, written(write).subarray(6)) ? `${kind} ${at}` : [],
    ),
  );
  expect(exempt).toEqual(["compact 0", "compact 1", "lease 3", "lease 4", "level 0", "time 0", "evict 0", "author 0"]);
});

test("proa log describes every command", () => {
  const payload = Uint8Array.of(wire.payloadVersion, ...firstSamples.flatMap(({ command }) => [...command]));
  expect(commandsIn({ payload }).map(({ text }) => text)).toEqual([
    "put k (1 B) if absent for 1s",
    "delete k if at 3",
    "delete k..v",
    "compact (8 B)",
    "set (18 B)",
    "txn (42 B)",
    "once put k (1 B)",
    "lease grant 7 for 1s",
    "level (8 B)",
    "rules (15 B)",
    "as (18 B)",
    "space (23 B)",
    "within (26 B)",
    "records (7 B)",
    "time 2027-01-15T08:00:00Z",
    "evict responses up to number 5",
    'author "ada"',
    "seal the space for its removal",
    "erase kept deployments up to revision 5",
  ]);
});

test("every query has its released bytes", () => {
  const range = { start: key, end: value };
  const queries: readonly (readonly [(writer: ByteWriter) => void, string])[] = [
    [(w) => wire.writeGet(w, key), "01000000016b"],
    [
      (w) => wire.writeRange(w, { ...range, limit: 2, keysOnly: true, revision: 3 }),
      "02000000130300000000000000030000000200016b000176",
    ],
    [(w) => wire.writeGetAt(w, { key, revision: 3 }), "030000000900000000000000036b"],
    [(w) => wire.writeHistory(w, { key, below: 3, limit: null }), "040000000d0000000000000003000000006b"],
    [(w) => wire.writeSettingsQuery(w), "0500000000"],
    [(w) => wire.writeLeaseQuery(w, { id: 7, limit: 2, start: key }), "060000000d0000000000000007000000026b"],
    [(w) => wire.writeLeasesQuery(w, { after: 7, limit: 2 }), "070000000c000000000000000700000002"],
    [
      (w) => wire.writeChanges(w, { ...range, from: { revision: 3, skip: 1 }, only: "put", previous: true }),
      "10000000130300000000000000030000000100016b000176",
    ],
    [(w) => wire.writeCount(w, { ...range, revision: 3 }), "110000000e000000000000000300016b000176"],
    [(w) => wire.writeAliasesQuery(w, { ids: [7] }), "18000000080000000000000007"],
    [(w) => wire.writeRevisionAtQuery(w, { second: 1, horizon: 2 }), "190000001000000000000000010000000000000002"],
    [(w) => wire.writeTimesQuery(w, { revisions: [3] }), "1a000000080000000000000003"],
  ];
  for (const [write, hex] of queries) expect(hexOf(written(write))).toBe(hex);
});
