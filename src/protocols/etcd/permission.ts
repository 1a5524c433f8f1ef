/** What needs more than rights on keys: asked before anything is done. */
import type { ProaError } from "../../lib/errors.ts";
import type { ChangesQuery } from "../../wire/mod.ts";
import type { EtcdContext } from "./context.ts";

/** Throws UNAUTHORIZED or FORBIDDEN for a client that lacks the role root, where the cluster has users. */
export function ensureRoot(context: EtcdContext): Promise<void> {
  return ensure(context, "root");
}

/** Throws UNAUTHORIZED for a client that has not proved who it is; after that its name is known. */
export function ensureUser(context: EtcdContext): Promise<void> {
  return ensure(context, "user");
}

async function ensure({ service: { access }, user }: EtcdContext, need: "root" | "user"): Promise<void> {
  const problem = await decided((done) => access.decide(user, (caller) => access.problemWithNeed(caller, need), done));
  if (problem !== null) throw problem;
}

/**
 * A client that has proved who it is stays known for as long as its stream is open, as with etcd: clients take the end of a stream because
 * their token has ended for an error. A new password, and the end of the user, still end it.
 */
export function keepKnown({ user }: EtcdContext): void {
  const { identity } = user;
  if (identity.kind === "user" && identity.expiresAt !== Infinity) user.identity = { ...identity, expiresAt: Infinity };
}

/** Why a client may not watch what it wants to; null: it may. */
export function problemWithWatch(
  { service: { access, space }, user }: EtcdContext,
  query: ChangesQuery,
): Promise<ProaError | null> {
  return decided((done) => access.decide(user, (caller) => access.problemWithQuery(caller, query, space), done));
}

function decided(ask: (done: (problem: ProaError | null) => void) => void): Promise<ProaError | null> {
  return new Promise((resolve) => ask(resolve));
}
