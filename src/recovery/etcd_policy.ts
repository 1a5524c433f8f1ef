/** Converts the users and roles in a snapshot of etcd, and names what cannot be kept. */
import { rightOf, decodeMessage, StoredRole, StoredUser, rootRoleRecord } from "../protocols/etcd/mod.ts";
import { Rules } from "../auth/rules.ts";
import { type RecordChange, type Right, isStorableName, defaultSpace, rangeKeyText, keyBytesMax } from "../wire/mod.ts";
import type { BoltFile } from "./bolt_file.ts";
import { rootRole, type User, usersMax, rolesMax, rightsMax } from "../auth/policy_state.ts";
import { bcryptCostOf } from "../auth/passwords.ts";
import { CorruptError } from "../lib/errors.ts";

export interface EtcdPolicy {
  readonly rules: Rules;
  readonly records: readonly RecordChange[];
  readonly losses: readonly string[];
}

/** The encoding of a policy counts the permissions of a role and the roles of a user in 16 bits. */
const listLengthMax = 0xffff;

/** Throws {@link CorruptError}. */
export function readEtcdPolicy(bolt: BoltFile, secret: Uint8Array): EtcdPolicy {
  const losses: string[] = [];
  const roles = new Map<string, readonly Right[]>();
  for (const [key, bytes] of bolt.entries("authRoles")) {
    const { keyPermission } = decodeMessage(StoredRole, bytes);
    const name = nameOf("role", key, losses);
    if (name !== null && name !== rootRole) roles.set(name, rightsOf(name, keyPermission, losses));
  }
  const users: Omit<User, "since">[] = [];
  for (const [key, bytes] of bolt.entries("authUsers")) {
    const { password, roles: granted, options } = decodeMessage(StoredUser, bytes);
    const name = nameOf("user", key, losses);
    if (name === null) continue;
    const hasPassword = password.length > 0 && options?.no_password !== true;
    const isUsable = hasPassword && bcryptCostOf(password) !== null;
    if (hasPassword && !isUsable)
      losses.push(`the user ${quote(name)} needs a new password, because its hash is not bcrypt of cost 4 to 16`);
    // A role that does not exist grants nothing in etcd either.
    const held = [...new Set(granted)].filter((role) => role === rootRole || roles.has(role)).sort();
    if (held.length > listLengthMax) losses.push(`the user ${quote(name)} keeps only ${listLengthMax} of its roles`);
    users.push({
      name,
      digest: isUsable ? new Uint8Array(password) : new Uint8Array(0),
      roles: held.slice(0, listLengthMax),
    });
  }
  if (users.length > usersMax) losses.push(`no user can be added, because there are more than ${usersMax}`);
  if (roles.size > rolesMax) losses.push(`no role can be added, because there are more than ${rolesMax}`);
  const enabled = bolt.get("auth", "authEnabled")?.[0] === 1;
  if (enabled && !users.some((user) => user.roles.includes(rootRole)))
    throw new CorruptError("the etcd snapshot has authentication enabled, but no user with the role root");
  return {
    rules: Rules.imported({ enabled, secret: enabled ? secret : new Uint8Array(0) }, users, roles),
    records: bolt.get("authRoles", rootRole) === null ? [] : [{ name: rootRoleRecord, value: "true" }],
    losses,
  };
}

function nameOf(kind: "user" | "role", key: Buffer, losses: string[]): string | null {
  const name = key.toString();
  if (key.equals(Buffer.from(name)) && isStorableName(name)) return name;
  losses.push(`the ${kind} ${quote(name)} is not restored, because its name is not plain UTF-8`);
  return null;
}

/** etcd can list one range several times, and then all entries apply. A role of proa has one entry for each range. */
function rightsOf(
  role: string,
  permissions: readonly Parameters<typeof rightOf>[0][],
  losses: string[],
): readonly Right[] {
  const byRange = new Map<string, Right>();
  for (const permission of permissions) {
    const found = rightOf(permission, defaultSpace);
    if (found === null) {
      losses.push(`the role ${quote(role)} loses a permission of an unknown type, which grants nothing in etcd`);
      continue;
    }
    const right = { ...found, start: shortened(found.start), end: found.end && shortened(found.end) };
    const range = rangeKeyText(right);
    const { access = right.access } = byRange.get(range) ?? {};
    byRange.set(range, access === right.access ? right : { ...right, access: "readwrite" });
  }
  if (byRange.size > listLengthMax)
    losses.push(`the role ${quote(role)} keeps only ${listLengthMax} of its permissions`);
  if (byRange.size > rightsMax)
    losses.push(
      `the role ${quote(role)} can be deleted but not changed, because it has more than ${rightsMax} permissions`,
    );
  return [...byRange.values()].slice(0, listLengthMax);
}

/** A copy of a bound that divides all possible keys in the same way, and is at most one byte longer than a key. */
function shortened(bound: Uint8Array): Uint8Array {
  return new Uint8Array(bound.subarray(0, keyBytesMax + 1));
}

function quote(name: string): string {
  return JSON.stringify(name.slice(0, 128));
}
