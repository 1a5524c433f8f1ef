/**
 * The access policy of a cluster: its users, its roles, and whether authentication is enabled. A policy is immutable.
 * Each change creates a policy with the next revision, so decisions under an older policy can be recognized.
 */
import { unreachable } from "../lib/assert.ts";
import type { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { crc32 } from "../lib/checksum.ts";
import { CorruptError } from "../lib/errors.ts";
import {
  readName,
  readRight,
  readShort,
  type Right,
  type RoleChange,
  type RulesChange,
  type RulesProblem,
  type UserChange,
  writeName,
  writeRight,
  writeShort,
} from "../wire/mod.ts";
import { Rights } from "./rights.ts";

/** The role with all permissions. It always exists and cannot be changed. */
export const rootRole = "root";

/**
 * These limits keep the policy small in memory and in snapshots. They must be equal on all nodes, because they decide
 * which changes take effect.
 */
const usersMax = 10_000;
const rolesMax = 1_000;
const rightsMax = 1_000;

export interface User {
  readonly name: string;
  /** The password digest; empty if the user has no password. */
  readonly digest: Uint8Array;
  /** The policy revision that set this password. Credentials verified before that revision are invalid. */
  readonly since: number;
  /** In their order. */
  readonly roles: readonly string[];
}

/** The permissions of each role. */
type Roles = ReadonlyMap<string, readonly Right[]>;

interface State {
  readonly enabled: boolean;
  /** Signs tokens. Empty until authentication is first enabled. */
  readonly secret: Uint8Array;
  readonly users: ReadonlyMap<string, User>;
  readonly roles: Roles;
}

export class Rules implements State {
  static readonly none = new Rules(0, {
    enabled: false,
    secret: new Uint8Array(0),
    users: new Map(),
    roles: new Map(),
  });

  readonly enabled: boolean;
  readonly secret: Uint8Array;
  readonly users: ReadonlyMap<string, User>;
  readonly roles: Roles;
  /** Caches the permissions of users. */
  private readonly rights = new Map<string, Rights>();
  private checksum: number | undefined;

  private constructor(
    /** Increases by one with each change. */
    readonly revision: number,
    { enabled, secret, users, roles }: State,
  ) {
    this.enabled = enabled;
    this.secret = secret;
    this.users = users;
    this.roles = roles;
  }

  /** The revision recorded in log entries that were authorized under this policy; 0 if authentication is disabled. */
  get stamp(): number {
    return this.enabled ? this.revision : 0;
  }

  /** Whether a request that was authorized under the policy with this stamp must be authorized again. */
  isOutdated(stamp: number): boolean {
    return this.enabled && stamp !== this.revision;
  }

  /** A user's permissions on the keys of a space. */
  rightsOf({ name, roles }: User, space: string): Rights {
    const key = `${space}/${name}`;
    let rights = this.rights.get(key);
    if (rights === undefined) {
      rights = roles.includes(rootRole) ? Rights.all : new Rights(this.allowedTo({ roles }, space));
      this.rights.set(key, rights);
    }
    return rights;
  }

  /** The individual permissions that a user's roles grant in a space. */
  allowedTo({ roles }: Pick<User, "roles">, space: string): readonly Right[] {
    return roles.flatMap((role) => this.roles.get(role) ?? []).filter((right) => right.space === space);
  }

  /** The policy after all `changes`, or the reason why one change is invalid. Changes apply atomically. */
  after(changes: readonly RulesChange[]): Rules | RulesProblem {
    const revision = this.revision + 1;
    const { enabled, secret, users, roles } = this;
    let state: State = { enabled, secret, users, roles };
    for (const change of changes) {
      const next = changed(state, change, revision);
      if ("reason" in next) return next;
      state = next;
    }
    if (state.enabled && !hasRoot(state)) return { reason: "lastRoot", name: rootRole };
    return new Rules(revision, state);
  }

  encode(): Uint8Array {
    const writer = new ByteWriter();
    writer.u53(this.revision);
    writer.u8(this.enabled ? 1 : 0);
    writeShort(writer, this.secret);
    writer.u32(this.users.size);
    for (const { name, digest, since, roles } of this.users.values()) {
      writeName(writer, name);
      writeShort(writer, digest);
      writer.u53(since);
      writer.u16(roles.length);
      for (const role of roles) writeName(writer, role);
    }
    writer.u32(this.roles.size);
    for (const [name, rights] of this.roles) {
      writeName(writer, name);
      writer.u16(rights.length);
      for (const right of rights) writeRight(writer, right);
    }
    return writer.take();
  }

  /** The inverse of {@link encode}. Throws {@link CorruptError}. */
  static decode(reader: ByteReader): Rules {
    const revision = reader.u53();
    const enabled = reader.u8() === 1;
    const secret = readShort(reader);
    const users = new Map<string, User>();
    for (let left = reader.u32(); left > 0; left--) {
      const user = { name: readName(reader), digest: readShort(reader), since: reader.u53() };
      const roles = Array.from({ length: reader.u16() }, () => readName(reader));
      users.set(user.name, { ...user, roles });
    }
    const roles = new Map<string, readonly Right[]>();
    for (let left = reader.u32(); left > 0; left--) {
      const name = readName(reader);
      roles.set(
        name,
        Array.from({ length: reader.u16() }, () => readRight(reader)),
      );
    }
    if (reader.remaining > 0) throw new CorruptError("trailing bytes after the access policy");
    return revision === 0 ? Rules.none : new Rules(revision, { enabled, secret, users, roles });
  }

  /** The policy as input for a state hash. Empty if the policy was never changed. */
  hashNumbers(): readonly number[] {
    return this.revision === 0 ? [] : [this.revision, (this.checksum ??= crc32(this.encode()))];
  }
}

function hasRoot({ users }: State): boolean {
  return users.values().some(({ roles }) => roles.includes(rootRole));
}

/** The state after one change, or the reason why the change is invalid. `revision` is that of the new policy. */
function changed(state: State, change: RulesChange, revision: number): State | RulesProblem {
  switch (change.kind) {
    case "enable":
      if (state.enabled) return { reason: "enabled", name: "" };
      return { ...state, enabled: true, secret: change.secret };
    case "disable":
      return state.enabled ? { ...state, enabled: false } : { reason: "disabled", name: "" };
    case "addUser":
    case "setPassword":
    case "deleteUser":
    case "giveRole":
    case "takeRole":
      return changedUser(state, change, revision);
    case "addRole":
    case "deleteRole":
    case "allow":
    case "forbid":
      return changedRole(state, change);
    default:
      return unreachable(change);
  }
}

function changedUser(state: State, change: UserChange, revision: number): State | RulesProblem {
  const { name } = change;
  const user = state.users.get(name);
  const withUser = (after: User): State => ({ ...state, users: sorted(state.users, name, after) });
  if (change.kind === "addUser") {
    if (user !== undefined) return { reason: "userExists", name };
    if (state.users.size >= usersMax) return { reason: "tooMany", name: `${usersMax} users` };
    return withUser({ name, digest: change.secret, since: revision, roles: [] });
  }
  if (user === undefined) return { reason: "noUser", name };
  switch (change.kind) {
    case "setPassword":
      return withUser({ ...user, digest: change.secret, since: revision });
    case "deleteUser":
      return { ...state, users: sorted(state.users, name, null) };
    case "giveRole": {
      const { role } = change;
      if (role !== rootRole && !state.roles.has(role)) return { reason: "noRole", name: role };
      if (user.roles.includes(role)) return { reason: "hasRole", name: role };
      return withUser({ ...user, roles: [...user.roles, role].sort() });
    }
    case "takeRole": {
      const { role } = change;
      if (!user.roles.includes(role)) return { reason: "lacksRole", name: role };
      return withUser({ ...user, roles: user.roles.filter((other) => other !== role) });
    }
    default:
      return unreachable(change);
  }
}

function changedRole(state: State, change: RoleChange): State | RulesProblem {
  const { name } = change;
  if (name === rootRole) return { reason: "rootRole", name };
  const rights = state.roles.get(name);
  if (change.kind === "addRole") {
    if (rights !== undefined) return { reason: "roleExists", name };
    if (state.roles.size >= rolesMax) return { reason: "tooMany", name: `${rolesMax} roles` };
    return { ...state, roles: sorted(state.roles, name, []) };
  }
  if (rights === undefined) return { reason: "noRole", name };
  if (change.kind === "deleteRole") {
    const users = new Map(
      state.users.entries().map(([key, user]) => [key, { ...user, roles: user.roles.filter((role) => role !== name) }]),
    );
    return { ...state, users, roles: sorted(state.roles, name, null) };
  }
  const others = rights.filter((right) => !isSameRange(right, change.right));
  if (change.kind === "forbid") {
    if (others.length === rights.length) return { reason: "noRight", name };
    return { ...state, roles: sorted(state.roles, name, others) };
  }
  if (others.length >= rightsMax) return { reason: "tooMany", name: `${rightsMax} permissions of a role` };
  return { ...state, roles: sorted(state.roles, name, [...others, change.right].sort(compareRights)) };
}

/**
 * A copy of `map` with `name` set to `value` or removed. Sorted by name, so that it is equal on all nodes regardless of
 * insertion order.
 */
function sorted<V>(map: ReadonlyMap<string, V>, name: string, value: V | null): ReadonlyMap<string, V> {
  const copy = new Map(map);
  if (value === null) {
    copy.delete(name);
    return copy;
  }
  const isNew = !copy.has(name);
  copy.set(name, value);
  return isNew ? new Map([...copy].sort(([a], [b]) => (a < b ? -1 : 1))) : copy;
}

function isSameRange(a: Right, b: Right): boolean {
  return compareRights(a, b) === 0;
}

function compareRights(a: Right, b: Right): number {
  if (a.space !== b.space) return a.space < b.space ? -1 : 1;
  return compareBytes(a.start, b.start) || compareBytes(a.end ?? none, b.end ?? none);
}

const none = new Uint8Array(0);

function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const difference = (a[i] ?? 0) - (b[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}
