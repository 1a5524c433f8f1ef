/** Parses the fields of `GET /api/status` that clients use. A response without a required field is rejected. */
import type { HealthStatus } from "../lib/alarms.ts";
import { isRecord, parseJson } from "../lib/json.ts";

/** One node's own view. Field names are as on the wire. */
export interface NodeReport {
  readonly cluster_id: string;
  readonly cluster: string;
  readonly node_id: number;
  readonly version: string;
  /** The Raft group that the report describes; 0 is the space `default`. */
  readonly group?: number;
  /** `none`: the node does not host the requested space. */
  readonly role: string;
  readonly term: number;
  readonly leader: number | null;
  readonly last_index: number;
  readonly applied_index: number;
  readonly members: {
    readonly voters: readonly number[];
    readonly outgoing: readonly number[];
    readonly learners: readonly number[];
    /** The ids of removed members, which cannot be used again. */
    readonly retired?: readonly number[];
  };
  /** Set until the node has caught up after its start. It then does not report its cluster key. */
  readonly catching_up?: boolean;
  /** Whether its replicate port accepts unauthenticated peers. Missing on older builds. */
  readonly accepts_strangers?: boolean;
  /** Which of the leader's entries the node cannot accept, and why; null if there is none. */
  readonly unreadable?: string | null;
  readonly servers: readonly { readonly id: number; readonly service: string; readonly replicate?: string }[];
  readonly transport: TransportReport;
  /** Missing on older builds. */
  readonly health?: HealthStatus;
  /** Empty on a node that does not lead. */
  readonly peers: readonly PeerReport[];
}

/** The node's peer transport. */
export interface TransportReport {
  readonly kind: string;
  /** The fingerprint of the cluster key; null without a key. */
  readonly key: string | null;
}

/** The leader's view of another node. */
export interface PeerReport {
  readonly id: number;
  readonly match: number;
  readonly lag: number;
  readonly rtt_ms: number | null;
  readonly state: string;
  readonly active: boolean;
}

/** The fingerprint of the node's cluster key, or `none`. Null if the node may be withholding it. */
export function keyOf({
  transport,
  catching_up: isCatchingUp = false,
  last_index: last,
  members,
  node_id: id,
}: NodeReport): string | null {
  const isFounding = last === 0 && members.voters.includes(id);
  return transport.key ?? (isCatchingUp && !isFounding ? null : "none");
}

/** Parses a status report; null if `body` is not one. */
export function parseNodeReport(body: Uint8Array): NodeReport | null {
  const status = parseJson(body);
  return isNodeReport(status) ? status : null;
}

export function isNodeReport(value: unknown): value is NodeReport {
  if (!isRecord(value)) return false;
  const { members, servers, peers, transport } = value;
  return (
    ["cluster_id", "cluster", "version", "role"].every((name) => typeof value[name] === "string") &&
    ["node_id", "term", "last_index", "applied_index"].every((name) => typeof value[name] === "number") &&
    isNumberOrNull(value["leader"]) &&
    isRecord(members) &&
    isListOf(members["voters"], isNumber) &&
    isListOf(members["outgoing"], isNumber) &&
    isListOf(members["learners"], isNumber) &&
    isListOf(members["retired"] ?? [], isNumber) &&
    isListOf(
      servers,
      (server) => isRecord(server) && isNumber(server["id"]) && typeof server["service"] === "string",
    ) &&
    isListOf(peers, isPeerReport) &&
    isTransportReport(transport)
  );
}

function isPeerReport(value: unknown): boolean {
  return (
    isRecord(value) &&
    ["id", "match", "lag"].every((name) => isNumber(value[name])) &&
    isNumberOrNull(value["rtt_ms"]) &&
    typeof value["state"] === "string" &&
    typeof value["active"] === "boolean"
  );
}

function isTransportReport(value: unknown): boolean {
  if (!isRecord(value)) return false;
  return typeof value["kind"] === "string" && (value["key"] === null || typeof value["key"] === "string");
}

function isListOf(value: unknown, isElement: (element: unknown) => boolean): boolean {
  return Array.isArray(value) && value.every(isElement);
}

function isNumber(value: unknown): value is number {
  return typeof value === "number";
}

function isNumberOrNull(value: unknown): boolean {
  return value === null || isNumber(value);
}
