/** Authorization beyond permissions on keys. It is checked before a call has any effect. */
import { asProaError, type ProaError } from "../../lib/errors.ts";
import { authorize, type Check, ensureAllowed } from "../../service/call.ts";
import type { ChangesQuery } from "../../wire/mod.ts";
import { callOf, type EtcdContext } from "./context.ts";
import { holdUntilCaughtUp } from "../../service/access/startup_gate.ts";
import { requestTimeoutMs } from "./store_access.ts";

/** If authentication is enabled, throws UNAUTHORIZED or FORBIDDEN unless the client has the role root. */
export function ensureRoot(context: EtcdContext): Promise<void> {
  return authorize(callOf(context), "root");
}

/**
 * As in etcd, a client stays authenticated while its stream is open, because clients treat a stream that ends on token
 * expiry as an error. Changing the password or deleting the user still ends the stream.
 */
export function keepAuthenticated({ user }: EtcdContext): void {
  const { identity } = user;
  if (identity.kind === "user" && identity.expiresAt !== Infinity) user.identity = { ...identity, expiresAt: Infinity };
}

/** Why the client may not create this watch; null if it may. A denial is audited. */
export function authorizeWatch(context: EtcdContext, query: ChangesQuery): Promise<ProaError | null> {
  const { access, space } = context.service;
  const check: Check = (caller) => access.authorizeQuery(caller, query, space);
  return ensureAllowed(callOf(context, "etcd watch"), check).then(() => null, asProaError);
}

/** A new watch on an open stream reads the history, so during a rotation of the CA it waits like a new call. */
export function confirmCredentials({ service, user: { credentials } }: EtcdContext): Promise<void> {
  if (service.access.trust?.mayHaveEnded(credentials) !== true) return Promise.resolve();
  return new Promise((resolve, reject) => {
    holdUntilCaughtUp(
      service,
      {
        kind: "read",
        credentials,
        groupOf: () => service.group,
        timeoutMs: requestTimeoutMs,
        bytes: 0,
        failsFast: false,
      },
      (error) => (error === null ? resolve() : reject(error)),
    );
  });
}
