/** Decides with the reference policy what a client may do (U4). */
import { type ReferencePolicy, covers } from "../../model/reference_policy.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import type { Command } from "../../workload/commands.ts";
import { type KeySpan, type Query, spanOf } from "../../workload/operations.ts";
import { simDigest } from "../world/platform.ts";

/** The credentials of a call. */
export interface Identity {
  /** Null: no credentials. */
  readonly user: string | null;
  readonly password: string;
  /** For a token: the newest policy revision that may have signed it, and its latest end in simulation time. */
  readonly token?: { readonly revision: number; readonly expiresAt: number };
}

/** An authenticated user under one policy, in one space. */
export interface Principal {
  readonly name: string;
  readonly roles: readonly string[];
  may(access: "read" | "write", keys: KeySpan | { readonly key: string }): boolean;
}

/** Whether a user without the role root may make a call. */
export type Requirement = (user: Principal, store: ReferenceStore) => boolean;

export const anyUser: Requirement = () => true;
export const rootOnly: Requirement = () => false;

export function allows(
  policy: ReferencePolicy,
  { user: name, password, token }: Identity,
  { space, at }: { readonly space: string; readonly at: number },
  isPermitted: (user: Principal) => boolean,
): boolean {
  if (policy.enabledAt === null) return true;
  const user = policy.users.get(name ?? "");
  if (name === null || user === undefined || Buffer.compare(user.digest, simDigest(password)) !== 0) return false;
  if (token !== undefined && (token.revision < Math.max(policy.enabledAt, user.since) || token.expiresAt < at))
    return false;
  const permissions = policy.permissionsOf(name, space);
  return (
    policy.isRoot(name) ||
    isPermitted({ name, roles: user.roles, may: (access, keys) => covers(permissions, access, spanOf(keys)) })
  );
}

export function mayRun(command: Command | Query): Requirement {
  return (user, store) => {
    const isWritable = (key: string): boolean => user.may("write", { key });
    switch (command.kind) {
      case "get":
      case "range":
        return user.may("read", command);
      case "deleteRange":
        return user.may("write", command);
      case "put":
      case "delete": {
        const attached = command.kind === "put" && command.lease > 0 ? store.keysOn(command.lease) : [];
        const mayAttach = attached.includes(command.key) || attached.every(isWritable);
        return mayAttach && user.may("write", command) && (command.ifRevision === null || user.may("read", command));
      }
      case "txn":
        return (
          command.conditions.every(({ key, end }) =>
            user.may("read", end === undefined ? { key } : { start: key, end }),
          ) && [...command.then, ...command.else].every((operation) => mayRun(operation)(user, store))
        );
      case "lease": {
        const { kind, id } = command.request;
        const attached = kind === "grant" ? [] : store.keysOn(id);
        return attached.every(isWritable) || (kind === "renew" && attached.some(isWritable));
      }
      case "erase":
      case "set":
        return false;
    }
  };
}
