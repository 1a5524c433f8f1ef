/**
 * Decides which cluster a client belongs to if its endpoints lead to several, so that it never mixes their data. A client
 * follows a recovery of its cluster once that cluster has stopped serving, and never returns to it.
 */
import { type ClusterIdentity, namesCluster, shortClusterId } from "../lib/connected_command.ts";
import { isRecord, parseJson } from "../lib/json.ts";
import { proa, ProaError } from "../lib/errors.ts";
import type { EndpointFailure } from "../api/endpoints.ts";
import type { NodeReport } from "../api/node_status.ts";
import { nodeCountOf, unpin } from "../lib/pinned_endpoint.ts";

/** Identifies the cluster in every HTTP response. Compatibility (0.2.0): nodes omit it. */
export const clusterHeader = "x-proa-cluster";
/** The status field `lineage` in every HTTP response. Compatibility (0.6.0): nodes omit it. */
export const lineageHeader = "x-proa-lineage";
/** Lists the status field `recovered_from` in the response to `GET /livez`. */
export const recoveredFromHeader = "x-proa-recovered-from";

export const otherCluster: EndpointFailure = { cause: "other_cluster", reason: "it belongs to another cluster" };

/** What a response says about its cluster. */
export type ClusterReport = Pick<NodeReport, "cluster_id" | "lineage" | "recovered_from">;

/** Null if the response does not identify its cluster. */
export function clusterReportIn(headers: Headers): ClusterReport | null {
  const id = headers.get(clusterHeader);
  if (id === null) return null;
  const origins = headers.get(recoveredFromHeader)?.split(",");
  return { cluster_id: id, lineage: headers.get(lineageHeader), recovered_from: origins };
}

/** Null if the body of a status does not identify its cluster. */
export function clusterInStatus(body: Uint8Array): ClusterIdentity | null {
  const status = parseJson(body);
  const { cluster_id: id, lineage } = isRecord(status) ? status : {};
  return typeof id === "string" ? { cluster_id: id, lineage: typeof lineage === "string" ? lineage : null } : null;
}

/** The error if the endpoint or directory `source` is not of the cluster that `clusterId` requires; otherwise null. */
export function wrongClusterError(
  clusterId: string | undefined,
  source: string,
  found: ClusterIdentity | null,
): ProaError | null {
  if (clusterId === undefined || (found !== null && namesCluster(clusterId, found))) return null;
  const actual = found === null ? "does not identify its cluster" : `belongs to the cluster ${shortClusterId(found)}`;
  return new ProaError("DATA_FOREIGN", `The command is for the cluster ${clusterId}, but ${source} ${actual}`, {
    reason: "other_cluster",
    hint: [
      "nothing was changed there; select the cluster with --context, --endpoints or --data. A restore gets a new id. To list the contexts: ",
      proa`context ls`,
    ],
  });
}

export interface ChoiceListener {
  /** Called once for each endpoint that is excluded. `isOutdated`: the chosen cluster was recovered from its cluster. */
  onForeign(endpoint: string, isOutdated: boolean): void;
  /** Called when the client follows a recovery to `endpoint`. */
  onRecovery(endpoint: string): void;
}

type Group = readonly (readonly [endpoint: string, clusterId: string])[];

/** A cluster that serves no request for a shorter time may only be electing a leader. Milliseconds. */
const lostAfterMs = 3000;

export class ClusterChoice {
  /** Whether all endpoints have had a chance to respond. */
  hasSurveyed = false;
  /** The cluster id that each configured endpoint reported last. */
  private readonly reported = new Map<string, string>();
  /** For each configured endpoint, itself or the pinned endpoints of its addresses. */
  private readonly endpoints: Map<string, readonly string[]>;
  private readonly memberCounts = new Map<string, number>();
  private readonly lineages = new Map<string, string>();
  /** For each recovered cluster, the ids of the clusters that it continues. */
  private readonly origins = new Map<string, readonly string[]>();
  /** The cluster id of each endpoint that responded with a recovery since the chosen cluster last served. */
  private readonly recoveries = new Map<string, string>();
  /** Recoveries beside which the chosen cluster has served. They lack its later writes. */
  private readonly forks = new Set<string>();
  private readonly named = new Set<string>();
  private chosen: string | null = null;
  private hasFollowedRecovery = false;
  private failingSince: number | null = null;

  constructor(
    endpoints: readonly string[],
    private readonly listener: ChoiceListener | null = null,
  ) {
    this.endpoints = new Map(endpoints.map((endpoint) => [endpoint, [endpoint]]));
  }

  /** Each address of a configured name counts as an endpoint, for as long as the name has it. */
  onResolved(endpoint: string, pinned: readonly string[]): void {
    const previous = this.endpoints.get(endpoint);
    if (previous === undefined) return;
    for (const each of previous) if (!pinned.includes(each)) this.reported.delete(each);
    this.endpoints.set(endpoint, pinned);
  }

  hasResponded(endpoint: string): boolean {
    return this.reported.has(endpoint);
  }

  /** Only a configured endpoint counts towards a majority. A recovery is also followed to an address that a node listed. */
  record(endpoint: string, { cluster_id: id, lineage, recovered_from: origins }: ClusterReport): void {
    if (this.endpoints.has(unpin(endpoint).endpoint)) this.reported.set(endpoint, id);
    if (lineage) this.lineages.set(id, lineage);
    if (origins !== undefined) this.origins.set(id, origins);
    if (this.origins.has(id)) this.recoveries.set(endpoint, id);
    else this.recoveries.delete(endpoint);
    if (this.isOutdated(id)) this.nameForeign(endpoint, true);
  }

  recordMembers(clusterId: string, count: number): void {
    this.memberCounts.set(clusterId, count);
  }

  /** Records that the chosen cluster has a node that serves. */
  onServed(): void {
    this.failingSince = null;
    for (const id of this.recoveries.values()) if (this.continuesChosen(id)) this.forks.add(id);
    this.recoveries.clear();
  }

  /** Records that no node of the chosen cluster has served between two times. Returns whether the choice has changed. */
  onFailed({ startedAt, now }: { readonly startedAt: number; readonly now: number }): boolean {
    this.failingSince ??= startedAt;
    const successors = [...this.recoveries].filter(([, id]) => this.continuesChosen(id) && !this.forks.has(id));
    const [[endpoint, id] = []] = successors;
    if (endpoint === undefined || id === undefined || now - this.failingSince < lostAfterMs) return false;
    if (successors.some(([, other]) => other !== id)) return false; // two nodes were recovered, and only one may stay
    [this.chosen, this.hasFollowedRecovery, this.failingSince] = [id, true, null];
    this.listener?.onRecovery(endpoint);
    return true;
  }

  /** Whether no further response can change the choice. */
  get hasMajority(): boolean {
    return 2 * sizeOf(this.groups[0] ?? []) > nodeCountOf([...this.endpoints.values()].flat());
  }

  /** The cluster that the client uses; null before the first choice. */
  get identity(): ClusterIdentity | null {
    return this.chosen === null ? null : { cluster_id: this.chosen, lineage: this.lineages.get(this.chosen) };
  }

  isChosen(clusterId: string): boolean {
    return clusterId === this.chosen;
  }

  /** Whether {@link choose} may be called now, and would choose this cluster. */
  isSettled(clusterId: string): boolean {
    return clusterId === (this.hasMajority ? this.groups[0]?.[0]?.[1] : this.chosen);
  }

  /**
   * Why `endpoint` must not be used; null if it may. `clusterId` is what the endpoint has reported, and is needed for an
   * address that a node listed. Throws as {@link choose} does.
   */
  failureOf(endpoint: string, clusterId?: string): EndpointFailure | null {
    this.choose();
    const reported = this.reported.get(endpoint) ?? clusterId;
    return reported === undefined || this.chosen === null || reported === this.chosen ? null : otherCluster;
  }

  /**
   * The first choice is the cluster with the most endpoints. Only a majority of all endpoints or of its members changes
   * it, as after a restore. Throws USAGE if the first choice is a tie.
   */
  choose(): void {
    const { groups } = this;
    const [first = [], second = []] = groups;
    if (this.chosen === null && second.length > 0 && sizeOf(first) === sizeOf(second)) {
      const lists = groups.map((group) => group.map(([address]) => address).join()).join(" and ");
      this.reported.clear(); // a later call asks the endpoints again
      this.hasSurveyed = false;
      throw new ProaError("USAGE", `The endpoints belong to different clusters: ${lists}`, {
        hint: ["list the endpoints of one cluster; ", proa`node status -e ENDPOINT`, " shows the members of each"],
      });
    }
    if (this.chosen === null || this.hasMajority || this.isReplaced) this.chosen = first[0]?.[1] ?? null;
    for (const [address, id] of this.reported) {
      const mayFollow = this.continuesChosen(id) && !this.forks.has(id);
      if (id !== this.chosen && !mayFollow && !this.isOutdated(id)) this.nameForeign(address, false);
    }
  }

  private nameForeign(endpoint: string, isOutdated: boolean): void {
    if (!this.named.has(endpoint)) this.listener?.onForeign(endpoint, isOutdated);
    this.named.add(endpoint);
  }

  /** The lineage is compared too, because empty nodes derive the id of an earlier cluster again. */
  private continuesChosen(id: string): boolean {
    const { chosen } = this;
    if (chosen === null || this.origins.get(id)?.includes(chosen) !== true) return false;
    const own = this.lineages.get(chosen);
    const other = this.lineages.get(id);
    return own === undefined || other === undefined || own === other;
  }

  private isOutdated(id: string): boolean {
    return this.origins.get(this.chosen ?? "")?.includes(id) === true;
  }

  /** After a recovery, most endpoints may be those of the lost site. Only a restore there can replace the chosen cluster. */
  private isEligible(id: string): boolean {
    if (this.isOutdated(id)) return false;
    if (!this.hasFollowedRecovery || id === this.chosen) return true;
    return this.lineages.has(id) && this.lineages.get(id) === this.lineages.get(this.chosen ?? "");
  }

  /**
   * Whether one cluster has every endpoint that has ever responded, and those could be a majority of the chosen cluster. Other
   * endpoints may never have had a node, as two of the three default endpoints with a single node.
   */
  private get isReplaced(): boolean {
    const [group = [], ...others] = this.groups;
    const members = this.memberCounts.get(this.chosen ?? "") ?? Infinity;
    return others.length === 0 && this.memberCounts.has(group[0]?.[1] ?? "") && 2 * sizeOf(group) > members;
  }

  /** The endpoints of each cluster that can be chosen, the largest group first. */
  private get groups(): readonly Group[] {
    const ids = [...new Set(this.reported.values())].filter((id) => this.isEligible(id));
    return ids
      .map((id) => [...this.reported].filter(([, other]) => other === id))
      .sort((a, b) => sizeOf(b) - sizeOf(a));
  }
}

function sizeOf(group: Group): number {
  return nodeCountOf(group.map(([endpoint]) => endpoint));
}
