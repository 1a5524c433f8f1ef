/** The last step of a write on a node that hosts its space: the quota check, then the proposal. */
import { ByteWriter } from "../lib/byte_writer.ts";
import { invalidRequest, ProaError } from "../lib/errors.ts";
import type { NodeService, WriteOutcome } from "../node/mod.ts";
import { checkEntrySize, payloadHeaderBytesMax, payloadProblem, writePayloadHeader } from "../wire/mod.ts";
import type { Access } from "./access/access.ts";
import { stranger } from "./access/caller.ts";
import { groupZero, spaceOf } from "./group.ts";
import type { ServiceRequest } from "./request.ts";
import { quotaCheck } from "./spaces/quota.ts";
import { capacityError } from "./alarms.ts";

/** Returns the error that prevents the proposal; otherwise returns null, and the node calls `done`. */
export function propose(
  { node, access }: { readonly node: NodeService; readonly access: Access },
  { group, body, count, inFrame, isFromLeader, caller = stranger }: ServiceRequest,
  done: (outcome: WriteOutcome) => void,
): ProaError | null {
  const alarm = node.health.blocking(group, body);
  if (alarm !== null) return capacityError(alarm);
  const check = quotaCheck({ node, group }, body);
  const { rules } = access;
  let commands = body;
  try {
    if (rules.enabled) commands = access.asUser(caller, body, spaceOf({ node, group }));
    checkEntrySize(commands.length);
    // The validator has run the followers' check on the commands of clients, but not on those built here.
    if (isFromLeader === true || commands !== body) checkAsFollower(commands);
  } catch (error) {
    if (error instanceof ProaError) return error;
    throw error;
  }
  const stamp = group === groupZero ? rules.stamp : 0; // only the store of `default` knows the access policy
  node.write(group, { commands, count, owned: inFrame === true && commands === body, stamp, check }, done);
  return null;
}

function checkAsFollower(commands: Uint8Array): void {
  const payload = new ByteWriter(commands.length + payloadHeaderBytesMax);
  writePayloadHeader(payload, 0);
  payload.bytes(commands);
  const problem = payloadProblem(payload.peek());
  if (problem !== null) throw invalidRequest("write", `a replica could not apply the request: ${problem}`);
}
