/** The fields of API responses that the dashboard reads. `GET /v1/openapi.json` describes all of them. */
import type { HealthStatus } from "../../lib/alarms.ts";

/** `none`: the node does not host the space. */
export type Role = "follower" | "preCandidate" | "candidate" | "leader" | "none";

export interface NodeStatus {
  readonly cluster: string;
  readonly node_id: number;
  readonly version: string;
  readonly uptime_ms: number;
  readonly role: Role;
  readonly term: number;
  readonly vote: number | null;
  readonly leader: number | null;
  readonly commit_index: number;
  readonly applied_index: number;
  readonly first_index: number;
  readonly last_index: number;
  readonly snapshot_index: number;
  /** Both are absent while the node catches up after its start. */
  readonly revision?: number;
  readonly key_count?: number;
  readonly members: Members;
  readonly removed: boolean;
  readonly servers: readonly Server[];
  readonly peers: readonly Peer[];
  /** Missing on nodes of older builds, as is `load`. */
  readonly terms?: readonly { readonly index: number; readonly term: number }[];
  readonly health?: HealthStatus;
  readonly load?: { readonly reads: number; readonly commits: readonly number[] };
}

export interface Members {
  readonly voters: readonly number[];
  readonly outgoing: readonly number[];
  readonly learners: readonly number[];
}

export interface Server {
  readonly id: number;
  readonly replicate: string;
  readonly service: string;
}

/** The leader's view of another node. */
export interface Peer {
  readonly id: number;
  readonly match: number;
  readonly next: number;
  readonly rtt_ms: number | null;
  readonly state: string;
  readonly active: boolean;
}

export interface NodeReply {
  readonly id: number;
  readonly service: string;
  readonly status: NodeStatus | null;
  readonly reason: string | null;
  readonly age_ms: number;
}

export interface NodesResponse {
  readonly asked: number;
  readonly nodes: readonly NodeReply[];
}

/** An injected fault on one direction of a link. */
export interface LinkFault {
  readonly from: number;
  readonly to: number;
  readonly cut: boolean;
  readonly delay_ms: number;
  readonly jitter_ms: number;
  /** The share that is lost, from 0 to 1. */
  readonly drop: number;
}

export interface DemoState {
  readonly links: readonly LinkFault[];
  readonly nodes: readonly { readonly id: number; readonly state: "running" | "paused" | "stopped" }[];
}

/** The cluster at one moment, as one node saw it. */
export interface Sample {
  /** The space that was sampled. */
  readonly space: string;
  /** Milliseconds since 1970, by the clock of the browser. */
  readonly at: number;
  /** The node that was polled. */
  readonly asked: number;
  readonly nodes: readonly NodeReply[];
  /** Keys and ranges that the page itself had read. */
  readonly ownReads: number;
  /** Null if the page cannot run demo commands. */
  readonly demo: DemoState | null;
}

/** A version of a key, or its deletion. Bytes that are not UTF-8 are in base64. */
export interface Version {
  readonly mod_revision: number;
  readonly create_revision?: number;
  readonly version?: number;
  readonly lease?: number;
  readonly value?: string;
  readonly value_b64?: string;
  readonly deleted?: true;
}

export interface KeyItem extends Version {
  readonly key?: string;
  readonly key_b64?: string;
}

export type RangeField = "key" | "prefix" | "start" | "end";

/** A permission of a role on a key, a prefix or a range. */
export interface Permission extends Readonly<Partial<Record<RangeField | `${RangeField}_b64`, string>>> {
  readonly space: string;
  readonly access: "read" | "write" | "readwrite";
}
