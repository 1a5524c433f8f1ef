/** Names the owner of work in the memory budget, and the error for work that did not get its turn. */
import { ProaError } from "../lib/errors.ts";
import type { Work } from "../lib/memory/mod.ts";
import type { ClientConnection } from "../net/http/client_connection.ts";
import type { Caller } from "./access/caller.ts";

/** The work of one client. Without `client`, all work of the caller counts as one connection. */
export class ClientWork implements Work {
  readonly connection: object;

  constructor(
    private readonly caller: Caller,
    private readonly client: ClientConnection | undefined,
    readonly kind: Work["kind"] = "call",
  ) {
    this.connection = client ?? caller;
  }

  /** Computed on demand, because most work is exempt, and a caller is identified after its call has begun. */
  get owner(): string {
    const { user, from } = this.caller;
    return user === null ? from || (this.client?.address ?? "") : `${userPrefix}${user}`;
  }
}

const userPrefix = "user ";

/** The user or the address that `owner` names. Both are null for the node itself and for unknown clients. */
export function partsOfOwner(owner: string): { readonly user: string | null; readonly address: string | null } {
  if (owner.startsWith(userPrefix)) return { user: owner.slice(userPrefix.length), address: null };
  return { user: null, address: owner === "" ? null : owner };
}

export function noMemoryError(action: string): ProaError {
  return new ProaError(
    "OVERLOADED",
    `Cannot ${action}: other large requests held the node's memory until the timeout`,
    {
      hint: "nothing was changed: try again with a longer timeout or fewer large requests at once",
    },
  );
}
