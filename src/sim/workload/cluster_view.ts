/**
 * The view of the machines for the clients of one group: the whole cluster for `default`, otherwise the space's group.
 */
import type { GroupId } from "../../raft/mod.ts";
import type { Cluster } from "../world/cluster.ts";
import type { Host } from "../world/host.ts";

export interface ClusterView extends Pick<
  Cluster,
  "plan" | "timeline" | "trace" | "hosts" | "isQuiet" | "history" | "reference" | "leader" | "claimedLeaders"
> {
  readonly group: GroupId;
  host(id: number): Host;
}

export function clusterViewOf(cluster: Cluster, group: GroupId): ClusterView {
  const { plan, timeline, trace } = cluster;
  const { history, reference } = cluster.groups.of(group);
  const leads = ({ node }: Host): boolean => node?.hosts(group) === true && node.view(group).role === "leader";
  const termOf = ({ node }: Host): number => node?.view(group).term ?? 0;
  return {
    ...{ plan, timeline, trace, history, reference, group },
    get hosts() {
      return cluster.hosts;
    },
    get isQuiet() {
      return cluster.isQuiet;
    },
    get claimedLeaders() {
      return cluster.hosts.filter(leads);
    },
    get leader() {
      return cluster.hosts.filter(leads).toSorted((a, b) => termOf(b) - termOf(a))[0] ?? null;
    },
    host: (id) => cluster.host(id),
  };
}
