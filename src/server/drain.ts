/** The first step of a graceful stop: finishes the requests in flight and hands over leadership. */
import type { Node } from "../store/groups/mod.ts";
import type { Service } from "./service_port.ts";
import { pause } from "../client/retry.ts";

/** The time limit for the drain. Milliseconds. */
export const drainMs = 3000;

export function drain(node: Node, service: Service): Promise<void> {
  node.emit({ kind: "stopping", facts: {} });
  return pause(service.context.clock, drainMs, { until: Promise.all([service.drain(), transferLeaderships(node)]) });
}

/** On a graceful stop, transfers leadership of every group that the node leads, which avoids an election timeout. */
async function transferLeaderships(node: Node): Promise<void> {
  const groups = node.ledGroups.filter((group) => node.status(group).peers.some((peer) => peer.active));
  const transfers = groups.map(async (group) => {
    const { promise, resolve } = Promise.withResolvers<undefined>();
    node.transferLeader(group, null, () => resolve(undefined));
    await promise; // the outcome is ignored: after a failure, an election chooses the leader
  });
  await Promise.all(transfers);
}
