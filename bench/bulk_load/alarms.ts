/** Finds alarms in the status of the nodes, and in their logs, which also show alarms that cleared between two polls. */
import { existsSync, readFileSync } from "node:fs";
import type { NodeReport } from "../../src/api/node_status.ts";
import type { Cluster, Member } from "./cluster.ts";
import { call, methods } from "./etcd_calls.ts";
import { ignore, type Link } from "./link.ts";

/** Adds the alarms that a member reports about itself to its process. Skips a member that does not respond. */
export async function pollAlarms(cluster: Cluster): Promise<void> {
  const alarmsOf = async (link: Link): Promise<readonly string[]> => {
    if (cluster.options.product === "etcd")
      return (await call(link, methods.status, {})).errors.flatMap((error) => /alarm:(\w+)/.exec(error)?.[1] ?? []);
    const { node_id, health } = await link.json<NodeReport>("/api/status");
    return (health?.alarms ?? []).filter(({ node }) => node === node_id).map(({ kind }) => kind);
  };
  const poll = async (member: Member): Promise<void> => {
    for (const kind of await cluster.withMember(member, alarmsOf)) cluster.nodeOf(member).alarms.add(kind);
  };
  await Promise.all([...cluster.members, cluster.joining ?? []].flat().map((member) => poll(member).catch(ignore)));
}

/** The logged lines that match, from all nodes. Every node logs the alarms of its peers too. */
export function loggedLines({ nodes }: Cluster, pattern: RegExp): readonly string[] {
  return nodes
    .filter(({ logPath }) => existsSync(logPath))
    .flatMap(({ logPath, name }) =>
      readFileSync(logPath, "utf8")
        .split("\n")
        .filter((line) => pattern.test(line))
        .map((line) => `${name}: ${line}`),
    );
}
