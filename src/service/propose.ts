/** The last step of a write on a node that hosts its space: the quota check, then the proposal. */
import type { ProaError } from "../lib/errors.ts";
import type { NodeService, WriteOutcome } from "../node/mod.ts";
import type { Access } from "./access/access.ts";
import { stranger } from "./access/caller.ts";
import { groupZero, spaceOf } from "./group.ts";
import type { ServiceRequest } from "./request.ts";
import { quotaProblem } from "./spaces/quota.ts";

/** Returns the error that prevents the proposal; otherwise returns null, and the node calls `done`. */
export function propose(
  { node, access }: { readonly node: NodeService; readonly access: Access },
  { group, body, count, inFrame, caller = stranger }: ServiceRequest,
  done: (outcome: WriteOutcome) => void,
): ProaError | null {
  const full = quotaProblem({ node, group }, body);
  if (full !== null) return full;
  const { rules } = access;
  const commands = rules.enabled ? access.asUser(caller, body, spaceOf({ node, group })) : body;
  const stamp = group === groupZero ? rules.stamp : 0; // only the store of `default` knows the access policy
  node.write(group, { commands, count, owned: inFrame === true && commands === body, stamp }, done);
  return null;
}
