/** Decides which cluster a client belongs to if its endpoints lead to several, so that it never mixes their data. */
import { proa, ProaError } from "../lib/errors.ts";
import type { EndpointFailure } from "../api/endpoints.ts";

/** Identifies the cluster in every HTTP response. Compatibility (0.2.0): nodes omit it. */
export const clusterHeader = "x-proa-cluster";

export const otherCluster: EndpointFailure = { cause: "other_cluster", reason: "it belongs to another cluster" };

export class ClusterChoice {
  /** Whether all endpoints have had a chance to respond. */
  hasSurveyed = false;
  /** The cluster id that each configured endpoint reported last. */
  private readonly reported = new Map<string, string>();
  private readonly endpoints: ReadonlySet<string>;
  private readonly memberCounts = new Map<string, number>();
  private readonly named = new Set<string>();
  private chosen: string | null = null;

  /** `onForeign` is called once for each endpoint that is excluded. */
  constructor(
    endpoints: readonly string[],
    private readonly onForeign: (endpoint: string) => void = () => undefined,
  ) {
    this.endpoints = new Set(endpoints);
  }

  record(endpoint: string, clusterId: string): void {
    if (this.endpoints.has(endpoint)) this.reported.set(endpoint, clusterId);
  }

  recordMembers(clusterId: string, count: number): void {
    this.memberCounts.set(clusterId, count);
  }

  /** Whether no further response can change the choice. */
  get hasMajority(): boolean {
    return 2 * (this.groups[0]?.length ?? 0) > this.endpoints.size;
  }

  isChosen(clusterId: string): boolean {
    return clusterId === this.chosen;
  }

  /** Whether {@link choose} may be called now, and would choose this cluster. */
  isSettled(clusterId: string): boolean {
    return clusterId === (this.hasMajority ? this.groups[0]?.[0]?.[1] : this.chosen);
  }

  /** Why `endpoint` must not be used; null if it may. Throws as {@link choose} does. */
  failureOf(endpoint: string): EndpointFailure | null {
    this.choose();
    return (this.reported.get(endpoint) ?? this.chosen) === this.chosen ? null : otherCluster;
  }

  /**
   * The first choice is the cluster with the most endpoints. Only a majority of all endpoints or of its members changes
   * it, as after a restore. Throws USAGE if the first choice is a tie.
   */
  choose(): void {
    const { groups } = this;
    const [first = [], second = []] = groups;
    if (this.chosen === null && second.length > 0 && first.length === second.length) {
      const lists = groups.map((group) => group.map(([address]) => address).join()).join(" and ");
      this.reported.clear(); // a later call asks the endpoints again
      this.hasSurveyed = false;
      throw new ProaError("USAGE", `The endpoints belong to different clusters: ${lists}`, {
        hint: ["list the endpoints of one cluster; ", proa`node status -e ENDPOINT`, " shows the members of each"],
      });
    }
    if (this.chosen === null || this.hasMajority || this.isReplaced) this.chosen = first[0]?.[1] ?? null;
    for (const [address, id] of this.reported) {
      if (id === this.chosen || this.named.has(address)) continue;
      this.named.add(address);
      this.onForeign(address);
    }
  }

  /**
   * Whether one cluster has every endpoint that has ever responded, and those could be a majority of the chosen cluster. Other
   * endpoints may never have had a node, as two of the three default endpoints with a single node.
   */
  private get isReplaced(): boolean {
    const [id = "", ...others] = new Set(this.reported.values());
    const members = this.memberCounts.get(this.chosen ?? "") ?? Infinity;
    return others.length === 0 && this.memberCounts.has(id) && 2 * this.reported.size > members;
  }

  /** The endpoints of each cluster, the largest group first. */
  private get groups(): readonly (readonly (readonly [endpoint: string, clusterId: string])[])[] {
    const ids = [...new Set(this.reported.values())];
    return ids.map((id) => [...this.reported].filter(([, other]) => other === id)).sort((a, b) => b.length - a.length);
  }
}
