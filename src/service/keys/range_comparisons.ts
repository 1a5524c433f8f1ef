/** Lets a transaction compare ranges: members of older builds cannot read that, so the cluster agrees on it with the first one. */
import type { GroupId } from "../../raft/mod.ts";
import { defaultSpace, levelOf } from "../../wire/mod.ts";
import { ownCaller } from "../access/access.ts";
import type { Caller } from "../access/caller.ts";
import { agreeOnLevel } from "../../protocols/rest/cluster/level_routes.ts";
import { groupZero, spaceOf } from "../group.ts";
import { ensureAllowed, newestRevision, type ServiceContext } from "../../protocols/rest/request/exchange.ts";
import { innerExchange } from "../../protocols/rest/request/inner_exchange.ts";

/** A request with such a transaction. */
export interface ComparingRequest {
  readonly caller: Caller;
  readonly group: GroupId;
  readonly commands: Uint8Array;
  readonly timeoutMs: number;
}

/**
 * Resolves once the transactions of a request may be written. Throws what forbids them to the client, before anything is agreed on; and
 * UPGRADE_NEEDED where a member runs an older build.
 */
export async function agreeOnRanges(
  context: ServiceContext,
  { caller, group, commands, timeoutMs }: ComparingRequest,
): Promise<void> {
  const { node, access, spaces } = context;
  if (node.view(groupZero).level >= levelOf.ranges) return;
  const space = spaceOf({ node, group });
  await ensureAllowed({ context, caller }, (client) => access.problemWith(client, "write", commands, space));
  const ofCluster = spaces.contextOf({ name: defaultSpace, id: groupZero });
  const exchange = innerExchange(ofCluster, { caller: ownCaller }, timeoutMs);
  await newestRevision(exchange); // waits for a leader, as the transaction itself would
  await agreeOnLevel(exchange, levelOf.ranges);
}
