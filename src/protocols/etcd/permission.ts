/** What needs more than rights on keys: asked before anything is done. */
import type { ProaError } from "../../lib/errors.ts";
import { authorize, deny } from "../../service/call.ts";
import type { ChangesQuery } from "../../wire/mod.ts";
import { callOf, type EtcdContext } from "./context.ts";

/** Throws UNAUTHORIZED or FORBIDDEN for a client that lacks the role root, where the cluster has users. */
export function ensureRoot(context: EtcdContext): Promise<void> {
  return authorize(callOf(context), "root");
}

/** Throws UNAUTHORIZED for an unauthenticated client, if the cluster has users. */
export function ensureUser(context: EtcdContext): Promise<void> {
  return authorize(callOf(context), "user");
}

/**
 * A client that has proved who it is stays known for as long as its stream is open, as with etcd: clients take the end of a stream because
 * their token has ended for an error. A new password, and the end of the user, still end it.
 */
export function keepKnown({ user }: EtcdContext): void {
  const { identity } = user;
  if (identity.kind === "user" && identity.expiresAt !== Infinity) user.identity = { ...identity, expiresAt: Infinity };
}

/** Why the client may not create this watch; null if it may. A denial is audited. */
export function problemWithWatch(context: EtcdContext, query: ChangesQuery): Promise<ProaError | null> {
  const { access, space } = context.service;
  return new Promise((resolve) => {
    access.decide(
      context.user,
      (caller) => access.problemWithQuery(caller, query, space),
      (denial) => resolve(denial && deny(callOf(context, "etcd watch"), denial)),
    );
  });
}
