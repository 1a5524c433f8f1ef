/** The large states on which the calls run. */
import * as wire from "../../src/wire/mod.ts";
import { type Frame, frameOf, type MeteredNode } from "./metered_node.ts";

export const [KiB, MiB] = [1024, 1024 * 1024];
export const bytes = (text: string): Uint8Array => Buffer.from(text);

/** How much the states hold. Users, roles, permissions and spaces are close to their limits. */
export const sizes = {
  keys: 200_000,
  leases: 50_000,
  versions: 50_000,
  largeValues: 8,
  contenders: 50_000,
  users: 9_900,
  roles: 990,
  permissions: 1000,
  spaces: 3990,
};

/** The key at `index` under `prefix`. The keys sort by their index. */
export function keyAt(prefix: string, index: number): string {
  return prefix + Math.floor(index).toString(36).padStart(4, "0");
}

/** The range of the first `count` keys under `prefix`. */
export function firstKeys(prefix: string, count: number): { readonly start: string; readonly end: string } {
  return { start: prefix, end: keyAt(prefix, count) };
}

export function puts(prefix: string, count: number, { value = "1", lease = 0 } = {}): Frame {
  const command = { value: bytes(value), lease, ifRevision: null };
  return frameOf(count, (writer, index) => wire.writePut(writer, { ...command, key: bytes(keyAt(prefix, index)) }));
}

export function changesOfUsers(changes: readonly wire.RulesChange[]): Frame {
  return frameOf(1, (writer) => wire.writeRules(writer, changes));
}

export function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: Math.floor(count) }, (_, index) => make(index));
}

/** Permissions on keys that no request uses. They sort before the prefix `k`. */
export function grants(role: string, count: number, space = "default"): wire.RulesChange[] {
  return times(count, (index) => {
    const key = keyAt(`a/${role}/`, index);
    return {
      kind: "allow",
      name: role,
      right: { access: "readwrite", space, start: bytes(key), end: bytes(`${key}0`) },
    };
  });
}

/** Enables authentication. The user `app` has a role with the most permissions, one of which covers the prefix `k`. */
export async function loadAccess(node: MeteredNode): Promise<void> {
  await node.admin("POST /v1/level", { level: wire.supportedLevel });
  const rights = ["default", "full"].map((space) => ({ access: "readwrite", start: "k", end: "l", space }));
  await node.admin("POST /v1/spaces", { name: "full" });
  await node.admin("POST /v1/roles", { name: "app", rights });
  await node.load(changesOfUsers(grants("app", sizes.permissions - rights.length)));
  await node.admin("POST /v1/users", { name: "app", password: "app", roles: ["app"] });
  await node.admin("POST /v1/users", { name: "root", password: "root" });
  await node.admin("POST /v1/auth", { enabled: true });
  await node.signIn();
}

export async function restorePassword(node: MeteredNode): Promise<void> {
  await node.admin("PATCH /v1/users/app", { password: "app" });
  await node.signIn();
}

const hourMs = 3_600_000;

/** Grants a lease and attaches `count` new keys under `prefix` to it. */
export async function leaseWithKeys(node: MeteredNode, prefix: string, count: number): Promise<number> {
  const lease = Number((await node.admin("POST /v1/leases", { ttl: "1h" }))["id"]);
  await node.load(puts(prefix, count, { lease }));
  return lease;
}

/** The lease of all keys under `kq/`. */
export const crowdedLease = 1;

/**
 * Small keys under `k/`, values of the largest size under `kv/`, many versions of `kh`, a queue of contenders under
 * `kq/`, and leases without keys. The space `full` has reached its quota.
 */
export async function loadKeys(node: MeteredNode): Promise<void> {
  const grant = (id: number): wire.LeaseCommand => ({ kind: "grant", id, ttlMs: hourMs });
  await node.load(frameOf(sizes.leases, (writer, index) => wire.writeLease(writer, grant(index + 1))));
  const put = (key: string, value: Uint8Array): wire.PutCommand => ({ key: bytes(key), value, ifRevision: null });
  const batch = 100_000;
  for (let first = 0; first < sizes.keys; first += batch) {
    // The keys are written out of order, so that sorting by revision or value has work to do.
    const putAt = (index: number): wire.PutCommand =>
      put(keyAt("k/", ((first + index) * 7919) % sizes.keys), bytes(String(index % 97)));
    await node.load(frameOf(batch, (writer, index) => wire.writePut(writer, putAt(index))));
  }
  await node.load(frameOf(sizes.versions, (writer) => wire.writePut(writer, put("kh", bytes("1")))));
  const holder = { ...put(`kq/${crowdedLease}`, bytes("")), lease: crowdedLease };
  await node.load(frameOf(1, (writer) => wire.writePut(writer, holder)));
  await node.load(puts("kq/", sizes.contenders, { lease: crowdedLease }));
  for (let index = 0; index < sizes.largeValues; index++)
    await node.load(frameOf(1, (writer) => wire.writePut(writer, put(keyAt("kv/", index), Buffer.alloc(MiB, "v")))));
  await node.load({ ...puts("k/", 10_000), space: "full" });
  await node.admin("PATCH /v1/spaces/full", { quota_bytes: 1000 });
}

/** Many users and roles. `app` has all roles, and ten of them have the most permissions. */
export async function loadUsers(node: MeteredNode): Promise<void> {
  const roles = times(sizes.roles, (index) => keyAt("r", index));
  await node.load(changesOfUsers(roles.map((name) => ({ kind: "addRole", name }))));
  await node.load(changesOfUsers(roles.slice(0, 10).flatMap((role) => grants(role, sizes.permissions))));
  await node.load(changesOfUsers(roles.map((role) => ({ kind: "giveRole", name: "app", role }))));
  await node.load(changesOfUsers(newUsers("u", sizes.users)));
}

export function newUsers(prefix: string, count: number): wire.RulesChange[] {
  return times(count, (index) => ({ kind: "addUser", name: keyAt(prefix, index), secret: bytes("") }));
}

export function newSpaces(prefix: string, count: number): Frame {
  const space = { kind: "create", founders: [1], voters: null, quotaBytes: 0 } as const;
  return frameOf(count, (writer, index) => wire.writeSpaceChange(writer, { ...space, name: keyAt(prefix, index) }));
}
