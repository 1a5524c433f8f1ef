/** Resolves the node arguments of a demo command. Errors list the nodes that exist. */
import type { Context } from "../../context.ts";
import { type Demo, demoCommand, clientCommand } from "./cluster.ts";
import type { NodeName } from "./link_arguments.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { leaderOf } from "../../../src/demo/cluster.ts";
import type { NodeFile } from "../../../src/host/node_file.ts";
import type { ServerAddress } from "../../../src/api/server_list.ts";

/** The distinct ids for `names`. Throws NOT_FOUND for an unknown node, and NO_LEADER if `leader` matches no node. */
export async function idsOf(
  names: readonly NodeName[],
  { cluster, file }: Demo,
  action: string,
  context: Context,
): Promise<readonly number[]> {
  const leader = names.includes("leader") ? leaderOf(await cluster.states()) : null;
  if (names.includes("leader") && leader === null) {
    throw new ProaError("NO_LEADER", `Cannot ${action} the leader: there is no leader`, {
      hint: `wait for one: ${clientCommand(cluster, file, context)} wait leader`,
    });
  }
  const ids = new Set(names.flatMap((name) => (name === "leader" ? (leader ?? []) : name)));
  return [...ids].map((id) => serverOf({ cluster, file }, id, context).id);
}

export function serverOf({ cluster, file }: Demo, id: number, context: Context): ServerAddress {
  const server = file.servers.find((candidate) => candidate.id === id);
  if (server !== undefined) return server;
  throw new ProaError("NOT_FOUND", `Cannot find node ${id}: the cluster has nodes 1 to ${file.servers.length}`, {
    hint: `see ${demoCommand(cluster, "status", context)}`,
  });
}

/** The process of a node. Throws NOT_FOUND when it does not run. */
export function processOf({ cluster }: Demo, id: number, action: string, context: Context): NodeFile {
  const process = cluster.process(id);
  if (process !== null) return process;
  throw new ProaError("NOT_FOUND", `Cannot ${action} node ${id}: it is not running`, {
    hint: `start it with: ${demoCommand(cluster, `restart ${id}`, context)}`,
  });
}

export function requireNodes(nodes: readonly unknown[], example: string): void {
  if (nodes.length > 0) return;
  throw new ProaError("USAGE", "A node id is required", { hint: `for example: ${example}` });
}
