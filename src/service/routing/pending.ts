/** The state of a request in the router. */
import type { Rules } from "../../auth/rules.ts";
import type { HeldReason } from "../errors.ts";
import type { ServiceOutcome, ServiceRequest } from "../request.ts";
import type { Claim } from "./claims.ts";

/** `policyChanged`: the request had no effect, and must be authorized again. */
export type RouteOutcome = ServiceOutcome | { readonly kind: "policyChanged" };

export interface Pending {
  readonly request: ServiceRequest;
  /** The access policy under which the request was authorized. */
  readonly rules: Rules;
  readonly done: (outcome: RouteOutcome) => void;
  readonly arrivedAt: number;
  deadline: number;
  /** What the request waits for: this node, a leader, this node to catch up, memory, or another node. */
  phase: "local" | "held" | "behind" | "memory" | "forwarded" | "ended";
  /** Whether a log entry may own the bytes of the request. */
  proposed: boolean;
  heldReason: HeldReason;
  /** How many hosts were tried, if this node does not host the group. */
  hostsTried: number;
  /** Whether the request counts towards the limits on held requests. */
  counted: boolean;
  readonly claim: Claim;
  /** Whether a write has had its turn in the memory budget. */
  hasMemory: boolean;
}
