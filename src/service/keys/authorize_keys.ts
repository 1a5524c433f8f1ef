/** Checks permissions on keys ahead of the commands and queries that need them. */
import { Rights } from "../../auth/rights.ts";
import { forbidden } from "../access/access_errors.ts";
import type { KeyPermission } from "../access/grant_hints.ts";
import { type Call, ensureAllowed } from "../call.ts";

export type { KeyPermission };

/** Rejects with UNAUTHORIZED or FORBIDDEN, and audits the denial, unless the caller has all of `needed`. */
export function authorizeKeys(call: Call, needed: readonly KeyPermission[]): Promise<void> {
  const { access, space } = call.context;
  return ensureAllowed(call, (caller) => {
    const rights = access.rightsOf(caller, space);
    if (!(rights instanceof Rights)) return rights;
    const missing = needed.find((permission) => !isPermitted(rights, permission));
    return missing === undefined
      ? null
      : forbidden(caller.user ?? "", missing, { ...access.denialScope(space), rights });
  });
}

function isPermitted(rights: Rights, permission: KeyPermission): boolean {
  const isRead = permission.access === "read";
  if (permission.kind === "key") return isRead ? rights.mayReadKey(permission.key) : rights.mayWriteKey(permission.key);
  return isRead ? rights.mayRead(permission.range) : rights.mayWrite(permission.range);
}
