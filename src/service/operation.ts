/**
 * Defines a typed operation once for all protocols, with its permission, its audit event and the node that runs it.
 *
 * Only an operation that must run on the leader needs `forward`. The others use `submit` and `query` of `call.ts`,
 * which work on any node. That file also has `catchUp` for reads from this node, `afterChange` for the steps after a
 * commit, and `streamGuard` for streams.
 */
import { ProaError } from "../lib/errors.ts";
import { defaultSpace } from "../wire/mod.ts";
import { auditChange } from "./access/audit.ts";
import type { AuditEvent } from "./access/audit_events.ts";
import { type Call, type Check, confirmPolicy, deny, ensureAllowed } from "./call.ts";
import { rejectionError } from "./errors.ts";
import type { AccessRequirement } from "../api/route_definition.ts";
import type { ApiRequest } from "../api/build_request.ts";
import { resultOf } from "./routing/peer_http.ts";

export interface OperationDefinition<Input, Output> {
  /** Completes "Cannot …" in error messages. */
  readonly action: string;
  /** What the caller needs. Permissions on keys are checked when `run` submits commands or queries. */
  readonly need: AccessRequirement | ((input: Input, call: Call) => AccessRequirement);
  /** The audit event of an operation that changes something; null if this input changes nothing. */
  readonly audit?: (input: Input) => AuditEvent | null;
  /**
   * For operations that run on the leader: the equivalent `POST` request, whose response must be `Output` as JSON. The
   * router sends it if this node does not host the space, or if `run` throws NOT_LEADER.
   */
  readonly forward?: (input: Input) => ApiRequest;
  readonly run: (call: Call, input: Input) => Promise<Output>;
}

/** Rejects with a {@link ProaError}. */
export type Operation<Input, Output> = (call: Call, input: Input) => Promise<Output>;

export function operation<Input = void, Output = void>(
  definition: OperationDefinition<Input, Output>,
): Operation<Input, Output> {
  const { need, audit } = definition;
  return async (unchecked, input) => {
    const { access } = unchecked.context;
    const check: Check =
      typeof need === "string"
        ? (caller) => access.authorizeNeed(caller, need)
        : (caller) => access.authorizeNeed(caller, "user") ?? access.authorizeNeed(caller, need(input, unchecked));
    const call = { ...unchecked, check };
    await ensureAllowed(call, check);
    const event = audit?.(input) ?? null;
    const run = (): Promise<Output> => route(definition, call, input);
    return event === null ? run() : audited(call, event, run);
  };
}

/** Throws NOT_LEADER or NO_LEADER unless this node leads the space of the call. */
export function requireLeader({ context: { node, group } }: Call): void {
  const { role, leader } = node.view(group);
  if (role !== "leader")
    throw rejectionError("write", { reason: leader === null ? "noLeader" : "notLeader", leader }, node);
}

async function route<Input, Output>(
  definition: OperationDefinition<Input, Output>,
  call: Call,
  input: Input,
): Promise<Output> {
  const { action, forward, run } = definition;
  if (forward === undefined) return run(call, input);
  const { context, caller, deadline, forwardedTo } = call;
  const { node, router, group, access } = context;
  await confirmPolicy(call); // such an operation may act on the leader without a log entry that could be rejected
  try {
    if (node.hosts(group)) return await run(call, input);
  } catch (error) {
    if (!(error instanceof ProaError) || error.code !== "NOT_LEADER" || forwardedTo === "leader") throw error;
  }
  const { rules } = access;
  const response = await router.forward({ ...forward(input), action, group, caller, deadline, forwardedTo });
  // The other node rejects the delegation token if it has applied a new secret before this node.
  if (response.error?.code === "UNAUTHORIZED") {
    await access.catchUp();
    if (access.rules !== rules) return route(definition, call, input);
  }
  if (response.error !== null) throw deny(call, response.error);
  return resultOf(response) as Output;
}

async function audited<T>(
  { context: { access, space }, caller }: Call,
  event: AuditEvent,
  run: () => Promise<T>,
): Promise<T> {
  const fields = space === defaultSpace ? event : { ...event, space };
  try {
    const output = await run();
    auditChange(access.audit, caller, fields);
    return output;
  } catch (error) {
    if (error instanceof ProaError) auditChange(access.audit, caller, fields, error);
    throw error;
  }
}
