/** The first step of a graceful stop: finishes the requests in flight and hands over leadership. */
import type { Node } from "../store/groups/mod.ts";
import type { Service } from "./service_port.ts";
import { pause } from "../lib/sleep.ts";

/** The time limit for the drain. Milliseconds. */
export const drainMs = 3000;

export function drain(node: Node, service: Service): Promise<void> {
  node.emit({ kind: "stopping", facts: {} });
  return pause(service.context.clock, drainMs, { until: Promise.all([service.drain(), transferLeaderships(node)]) });
}

/** On a graceful stop, transfers leadership of every group that the node leads, which avoids an election timeout. */
async function transferLeaderships(node: Node): Promise<void> {
  const groups = node.ledGroups.filter((group) => node.status(group).peers.some((peer) => peer.active));
  // The outcomes are ignored: after a failure, an election chooses the leader.
  const transfers = groups.map((group) => new Promise((resolve) => node.transferLeader(group, null, resolve)));
  await Promise.all(transfers);
}
