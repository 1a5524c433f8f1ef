/** The kind of a key, and the commands that protect it. */
import { expect, test } from "bun:test";
import { isProtected, type KeyKind, keyKindOf, type KeyPolicy } from "../../src/client/leases/protected_keys.ts";

const lease = 0x1234_5678_9abc;
const itemOf = (key: string, lease: number, value = "") => ({
  key: Buffer.from(key),
  lease,
  value: Buffer.from(value),
});

const samples: Record<KeyKind, readonly ReturnType<typeof itemOf>[]> = {
  ordinary: [itemOf("app/port", 0), itemOf("/proa/lock", 0), itemOf("/proa/lock0", 0), itemOf("job/123456789abc", 0)],
  leased: [itemOf("app/port", lease), itemOf("worker/1", 1), itemOf("job/123456789abc", 7)],
  proa_lock: [itemOf("/proa/lock/job/7", 7, "{}"), itemOf("/proa/lock/job/7", 0), itemOf("/proa/lock/job", 7)],
  period_record: [itemOf("/proa/lock/job", 0, "{}")],
  etcd_lock: [itemOf("job/123456789abc", lease)],
  etcd_announcement: [itemOf("job/123456789abc", lease, "host-a"), itemOf("web/123456789abc", lease, "10.0.0.1:80")],
  padded_id: [itemOf("job/0000123456789abc", lease), itemOf("web/0000123456789abc", lease, "10.0.0.1:80")],
};

test("a key's name, lease and value decide its kind", () => {
  for (const [kind, items] of Object.entries(samples)) expect(items.map(keyKindOf)).toEqual(items.map(() => kind));
});

test("a registered service counts as an etcd lock until its value is known", () => {
  expect(keyKindOf({ key: Buffer.from("web/123456789abc"), lease })).toBe("etcd_lock");
});

test("an import with --delete keeps every key that an export omits, and an import writes none of them", () => {
  const widening: KeyPolicy[] = ["export", "import_delete", "import", "apply"];
  const protectedBy = (policy: KeyPolicy): string[] =>
    Object.entries(samples).flatMap(([kind, [item]]) => (isProtected(policy, item) ? kind : []));
  const added = widening.map((policy, at) => {
    const narrower = at === 0 ? [] : protectedBy(widening[at - 1]);
    expect(protectedBy(policy)).toEqual(expect.arrayContaining(narrower));
    return protectedBy(policy).filter((kind) => !narrower.includes(kind));
  });
  expect(added).toEqual([
    ["proa_lock", "period_record", "etcd_lock"],
    ["etcd_announcement"],
    ["padded_id"],
    ["leased"],
  ]);
});
