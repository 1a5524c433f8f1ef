/** Users, roles and permissions according to the log: an independent model of `src/auth`. A policy is immutable. */
import { unreachable } from "../../lib/assert.ts";
import { type Right, type RulesChange, type RulesRejection, keyText } from "../../wire/mod.ts";
import { type KeySpan, openEnd } from "../workload/operations.ts";

export interface Permission extends KeySpan {
  readonly space: string;
  readonly access: Right["access"];
}

interface User {
  readonly digest: Uint8Array;
  /** The revision that set the password. */
  readonly since: number;
  readonly roles: readonly string[];
}

export type PolicyRejection = RulesRejection["reason"];

export class ReferencePolicy {
  revision = 0;
  /** The revision that enabled authentication; null while it is disabled. */
  enabledAt: number | null = null;
  /** Whether this revision may have taken a permission away. */
  revokes = false;
  users = new Map<string, User>();
  roles = new Map<string, readonly Permission[]>();

  get enabled(): boolean {
    return this.enabledAt !== null;
  }

  /** Whether commands that were authorized under the revision `stamp` must be authorized again. */
  isOutdated(stamp: number): boolean {
    return this.enabled && stamp !== this.revision;
  }

  /** The policy after all changes, or the reason why none of them applies. */
  after(changes: readonly RulesChange[]): ReferencePolicy | PolicyRejection {
    const next = this.successor();
    for (const change of changes) {
      const rejection = next.apply(change);
      if (rejection !== null) return rejection;
    }
    return next.enabled && !next.users.keys().some((name) => next.isRoot(name)) ? "lastRoot" : next;
  }

  /** The policy without the permissions in `space`. No call can use them any more, so this revokes nothing. */
  withoutSpace(space: string): ReferencePolicy {
    if (!this.roles.values().some((permissions) => permissions.some((one) => one.space === space))) return this;
    const next = this.successor();
    for (const [role, permissions] of this.roles)
      next.roles.set(
        role,
        permissions.filter((one) => one.space !== space),
      );
    return next;
  }

  isRoot(user: string): boolean {
    return this.users.get(user)?.roles.includes("root") === true;
  }

  permissionsOf(user: string, space: string): readonly Permission[] {
    if (this.isRoot(user)) return [{ space, access: "readwrite", start: "", end: openEnd }];
    const all = this.users.get(user)?.roles.flatMap((role) => this.roles.get(role) ?? []) ?? [];
    return all.filter((permission) => permission.space === space);
  }

  private successor(): ReferencePolicy {
    const next = new ReferencePolicy();
    next.revision = this.revision + 1;
    next.enabledAt = this.enabledAt;
    next.users = new Map(this.users);
    next.roles = new Map(this.roles);
    return next;
  }

  private apply(change: RulesChange): PolicyRejection | null {
    this.revokes ||= !["addUser", "addRole", "giveRole", "allow", "disable"].includes(change.kind);
    if (change.kind === "enable" || change.kind === "disable") {
      if (this.enabled === (change.kind === "enable")) return `${change.kind}d`;
      this.enabledAt = change.kind === "enable" ? this.revision : null;
      return null;
    }
    const { users, roles } = this;
    const { name, kind } = change;
    const [user, permissions] = [users.get(name), roles.get(name)];
    switch (kind) {
      case "addUser":
      case "setPassword":
        if ((user === undefined) !== (kind === "addUser")) return user === undefined ? "noUser" : "userExists";
        users.set(name, { digest: new Uint8Array(change.secret), since: this.revision, roles: user?.roles ?? [] });
        return null;
      case "deleteUser":
        return users.delete(name) ? null : "noUser";
      case "giveRole":
        if (user === undefined) return "noUser";
        if (change.role !== "root" && !roles.has(change.role)) return "noRole";
        if (user.roles.includes(change.role)) return "hasRole";
        users.set(name, { ...user, roles: [...user.roles, change.role].sort() });
        return null;
      case "takeRole":
        if (user === undefined) return "noUser";
        users.set(name, { ...user, roles: user.roles.filter((role) => role !== change.role) });
        return user.roles.includes(change.role) ? null : "lacksRole";
      case "addRole":
        roles.set(name, []);
        return permissions === undefined ? null : "roleExists";
      case "deleteRole":
        for (const holder of users.keys()) this.apply({ kind: "takeRole", name: holder, role: name });
        return roles.delete(name) ? null : "noRole";
      case "allow":
      case "forbid": {
        if (permissions === undefined) return "noRole";
        const given = permissionOf(change.right);
        const old = permissions.find(
          (one) => one.space === given.space && one.start === given.start && one.end === given.end,
        );
        this.revokes ||= old !== undefined && given.access !== "readwrite" && given.access !== old.access;
        roles.set(name, [...permissions.filter((one) => one !== old), ...(kind === "allow" ? [given] : [])]);
        return kind === "forbid" && old === undefined ? "noRight" : null;
      }
      default:
        return unreachable(change);
    }
  }
}

export function permissionOf({ space, access, start, end }: Right): Permission {
  return { space, access, start: keyText(start), end: end === null ? openEnd : keyText(end) };
}

/** Whether the permissions together grant `access` to every key of the span. */
export function covers(permissions: readonly Permission[], access: "read" | "write", { start, end }: KeySpan): boolean {
  if (start >= end) return true;
  const first = permissions.find((one) => one.access.includes(access) && one.start <= start && start < one.end);
  return first !== undefined && covers(permissions, access, { start: first.end, end });
}
