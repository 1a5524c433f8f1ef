/** What the removal of a user or a space ends in the same entry. */
import { expect, test } from "bun:test";
import { written } from "../../src/lib/bytes/byte_writer.ts";
import { removalOf, removedUserPrefix, Store } from "../../src/store/mod.ts";
import { recordsBytesMax } from "../../src/store/records.ts";
import { removalRevocationsMax, removedUsersMax } from "../../src/store/removed_users.ts";
import * as wire from "../../src/wire/mod.ts";

const noPassword = new Uint8Array(0);

function storeAt(level: number) {
  const store = new Store(0);
  let index = 0;
  const apply = (command: Uint8Array): void => {
    const payload = Buffer.concat([written(wire.writePayloadHeader, 0), command]);
    store.apply({ index: ++index, term: 1, kind: "commands", payload }, null);
  };
  const rules = (...changes: wire.RulesChange[]): void => apply(written(wire.writeRules, changes));
  const records = (...changes: wire.RecordChange[]): void => apply(written(wire.writeRecordChanges, changes));
  const raise = (to: number): void => apply(written(wire.writeLevel, to));
  raise(level);
  return {
    store,
    rules,
    records,
    raise,
    space: (change: wire.SpaceChange): void => apply(written(wire.writeSpaceChange, change)),
    addAndRemove: (name: string, wallTimeMs?: number): void =>
      rules({ kind: "addUser", name, secret: noPassword }, { kind: "deleteUser", name, wallTimeMs }),
    names: (): string[] => store.records.list("").map(({ name }) => name),
  };
}

const certificate = (state: string, serial: string, fields: object): wire.RecordChange => ({
  name: `certificate/${state}/${serial}`,
  value: JSON.stringify({ serial, ...fields }),
});

test("the removal of a user revokes its listed certificates, and records the time", () => {
  const { store, records, addAndRemove } = storeAt(10);
  records(certificate("issued", "0A", { name: "sam" }), certificate("issued", "0B", { name: "ada" }));
  records({ name: "certificate/issued/0C", value: "not JSON" }, certificate("issued", "0D", { name: "sam" }));
  addAndRemove("sam", 5000);
  expect(store.records.list("").map(({ name, value }) => `${name} ${value}`)).toEqual([
    'certificate/issued/0B {"serial":"0B","name":"ada"}',
    "certificate/issued/0C not JSON",
    'certificate/revoked/0A {"serial":"0A","name":"sam","revokedAt":5000}',
    'certificate/revoked/0D {"serial":"0D","name":"sam","revokedAt":5000}',
    'user/removed/sam {"revision":1,"removedAt":5000}',
  ]);
  addAndRemove("sam", 4000);
  expect(removalOf(store.records, "sam")).toEqual({ revision: 2, removedAt: 5000 });
  addAndRemove("sam");
  expect(removalOf(store.records, "sam")).toEqual({ revision: 3, removedAt: null });
});

test("the time of a removal has the place of a secret", () => {
  const body = (wallTimeMs?: number): string =>
    Buffer.from(written(wire.writeRules, [{ kind: "deleteUser", name: "a", wallTimeMs }]))
      .subarray(6)
      .toString("hex");
  expect([body(), body(42)]).toEqual(["0500016100000000", "05000161000000023432"]);
});

test("a rejected removal, and a removal below level 10, change no record", () => {
  const { rules, names } = storeAt(10);
  rules({ kind: "deleteUser", name: "sam", wallTimeMs: 1 });
  const old = storeAt(9);
  old.addAndRemove("sam", 1);
  expect([...names(), ...old.names()]).toEqual([]);
});

test("a removal whose revocations do not fit lets no unlisted certificate count", () => {
  // A revocation may cover a renewal from a clock that is ahead, or one that a restore has lost.
  for (const [fields, endsAt] of [
    [{ lifetimeMs: 1000 }, 3_602_000],
    [{ mayLastUntil: 5000 }, 5000],
  ] as const) {
    const { store, records, addAndRemove, names } = storeAt(10);
    const revoked = { revokedAt: 1000, expiresAt: 1000, ...fields };
    records(...Array.from({ length: removalRevocationsMax }, (_, at) => certificate("revoked", `F${at}`, revoked)));
    records(certificate("issued", "0A", { name: "sam" }), certificate("issued", "0B", { name: "ada" }));
    addAndRemove("sam", endsAt);
    expect(removalOf(store.records, "sam")?.removedAt).toBeNull();
    addAndRemove("ada", endsAt + 1);
    expect(names()).toEqual(["user/removed/sam", "certificate/revoked/0B", "user/removed/ada"]);
  }
});

test("a removal succeeds although the records are full, which can then only shrink", () => {
  const { store, records, addAndRemove, names } = storeAt(10);
  for (let size = 60_000, at = 0; size >= 1; at++) {
    const before = store.records;
    records({ name: `${at}`, value: "x".repeat(size) });
    if (store.records === before) size = Math.floor(size / 2);
  }
  addAndRemove("a name that is longer than the smallest record", 1);
  expect(store.records.encode().length).toBeGreaterThan(recordsBytesMax);
  records({ name: "more", value: "" });
  records({ name: "0", value: "x".repeat(59_999) });
  expect(names()).not.toContain("more");
  expect(store.records.get("0")?.value).toHaveLength(59_999);
});

test("at the limit, the oldest removed name that no user has is forgotten", () => {
  const { rules, records, addAndRemove, names } = storeAt(10);
  records(...Array.from({ length: removedUsersMax }, (_, at) => ({ name: removedUserPrefix + at, value: "{}" })));
  rules({ kind: "addUser", name: "0", secret: noPassword });
  addAndRemove("1", 1);
  addAndRemove("new", 2);
  const kept = names().map((name) => name.slice(removedUserPrefix.length));
  expect([kept.length, ...kept.slice(0, 2), ...kept.slice(-2)]).toEqual([removedUsersMax, "0", "3", "1", "new"]);
});

const create = (name: string) => ({ kind: "create", name, founders: [1], voters: null, quotaBytes: 0 }) as const;
const roles = ["app", "ops"];
/** Two roles get two permissions in each space. */
const grants = (...spaces: string[]): wire.RulesChange[] =>
  roles.flatMap((name) =>
    (["read", "write"] as const).flatMap((access) =>
      spaces.map((space) => ({
        kind: "allow",
        name,
        right: { space, access, start: wire.keyBytes(access), end: null },
      })),
    ),
  );
const addRoles = roles.map((name) => ({ kind: "addRole", name }) as const);

function expectGrantsIn({ rules }: Store, spaces: readonly string[]): void {
  for (const role of roles)
    expect(rules.roles.get(role)?.map(({ space }) => space)).toEqual(spaces.flatMap((space) => [space, space]));
}

test("the removal of a space ends every permission in it, of every role", () => {
  const { store, rules, space } = storeAt(10);
  for (const name of ["team", "other"]) space(create(name));
  expect(store.rules.revision).toBe(0);
  rules(...addRoles, ...grants("default", "other", "team"));
  space(create("team"));
  expectGrantsIn(store, ["default", "other", "team"]);
  space({ kind: "remove", id: 1 });
  expectGrantsIn(store, ["default", "other"]);
});

test("a new space inherits no permission from a late grant, or from a removal below level 10", () => {
  const { store, rules, space, raise } = storeAt(9);
  space(create("old"));
  rules(...addRoles, ...grants("old"));
  space({ kind: "remove", id: 1 });
  raise(10);
  rules(...grants("late"));
  expectGrantsIn(store, ["late", "old"]);
  for (const name of ["old", "late"]) space(create(name));
  expectGrantsIn(store, []);
});
