/**
 * Checks each call as its client sees it. The reference runs the call on each state that the store had while the call was
 * pending. One of them must give the client's response, and must lead to the next state if the call changes anything.
 */
import { type ErrorCode, ProaError } from "../../../lib/errors.ts";
import { defaultSpace, noAuthor } from "../../../wire/mod.ts";
import type { Reference } from "../../model/reference.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { check } from "../../run/violation.ts";
import type { RequestCounters } from "../../workload/clients.ts";
import type { Cluster } from "../../world/cluster.ts";
import type { Host } from "../../world/host.ts";
import { type Identity, type Requirement, allows } from "./access.ts";
import type { Ledger } from "./ledger.ts";
import { matches, show } from "../../checks/matches.ts";

export interface Call {
  readonly name: string;
  readonly input?: unknown;
  /** Resolves to the response. Rejects with a `ProaError`. */
  readonly send: () => Promise<unknown>;
  /**
   * Runs the call on a copy of a state, and returns what the response must match. An error is expected as `{ error,
   * message, revision }`. `next` is the following state, for what the node chooses. Without this, any result is valid.
   */
  readonly expect?: (store: ReferenceStore, next: ReferenceStore) => unknown;
  /** Null: the call needs no credentials. */
  readonly needs: Requirement | null;
  /** The node that gets the call, unless the client chooses a node. */
  readonly host?: Host | undefined;
  /** Whether the node may respond from its own state, however old. */
  readonly isStale?: boolean;
  /** Whether a lagging node may authorize the call under its old policy, although the result must be current. */
  readonly hasStalePolicy?: boolean;
  /** Whether the call concerns `default`, whatever the space of the client. */
  readonly isOfCluster?: boolean;
  /** Errors that the reference does not predict. */
  readonly tolerates?: readonly ErrorCode[];
  /** Shared by calls that must take effect in order. */
  readonly sequence?: { position: number };
  /** Whether the call has changed something that the reference lacks. */
  readonly hasEffect?: () => boolean;
}

/** The same call, whose response passes through `map` before it is checked. */
export function mapResponse<C extends Pick<Call, "send">>(call: C, map: (response: never) => unknown): C {
  return { ...call, send: () => call.send().then((response) => map(response as never)) };
}

/** The oldest position and policy revision that a response may reflect. */
export interface Floors {
  readonly position: number;
  readonly policy: number;
}

export interface CallRecord {
  readonly number: number;
  readonly call: Call;
  readonly identity: Identity;
  readonly space: string;
  readonly reference: Reference;
  readonly startedAt: number;
  floors: Floors;
  /** The oldest policy revision that a node may have had during the call. */
  stalePolicy: number;
  outcome: "unknown" | "refused" | "answered";
  /** For an answered call: the positions of the states that it may have created. */
  readonly effects: number[];
}

export interface CallWorld extends Pick<Cluster, "trace" | "timeline" | "hosts" | "plan"> {
  readonly ledger: Ledger;
  /** Whether nothing can keep the nodes from serving `space`. */
  isCalm(space: string): boolean;
  stateOf(host: Host): { readonly joinedAt: Floors | null };
}

/** The errors that describe the state of the store or the request, and not that of the cluster. */
const resultCodes: ReadonlySet<ErrorCode> = new Set([
  ...(["NOT_FOUND", "ALREADY_EXISTS", "PRECONDITION_FAILED", "LEASE_NOT_FOUND", "LEASE_EXISTS"] as const),
  ...(["COMPACTED", "FUTURE_REVISION", "INVALID_REQUEST", "REQUEST_REUSED", "TOO_LARGE"] as const),
]);

/** When a node counts as cut off: a second, less the interval between two looks at the nodes and the drift of their clocks. */
const cutOffMs = 800;

export class CallChecker {
  readonly counters: RequestCounters = { applied: 0, answered: 0, refused: 0, unknown: 0 };
  readonly pending = new Set<CallRecord>();
  readonly records: CallRecord[] = [];
  /** The states that only one acknowledged call can have created. */
  private readonly authors = new Map<ReferenceStore, CallRecord>();
  /** When each node last knew a leader of `default`, or was down. */
  private readonly ledAt = new Map<Host, number>();
  private cutOffPolicy = Infinity;

  constructor(private readonly world: CallWorld) {}

  /** A linearizable call that begins now reflects everything that any node has applied. */
  floorsOf(space: string): Floors {
    const { ledger } = this.world;
    const policy = space === defaultSpace ? ledger.policy.revision : Math.min(ledger.revokedFloor, this.cutOffPolicy);
    return { position: ledger.of(space).reference.position, policy };
  }

  /** Returns the error of the call, or null if it has a result. */
  async run(client: { readonly identity: Identity; readonly space: string }, call: Call): Promise<ProaError | null> {
    const { trace, timeline, ledger, hosts } = this.world;
    const space = call.isOfCluster === true ? defaultSpace : client.space;
    const record: CallRecord = {
      number: this.records.length,
      call,
      identity: client.identity,
      space,
      startedAt: timeline.now,
      reference: ledger.of(space).reference,
      floors: this.floorsOf(space),
      outcome: "unknown",
      effects: [],
      stalePolicy: 0,
    };
    const staleFloors = call.isStale === true ? this.staleFloorsOf(space, call.host) : null;
    const nodes = hosts.map(({ node }) => node);
    const oldestPolicy = Math.min(...nodes.map((node) => node?.rules(0).revision ?? 0));
    this.records.push(record);
    this.pending.add(record);
    trace.note(record.number, () => `${nameOf(record)} begins`);
    const response = await call.send().catch((error: unknown) => resultOf(call, error));
    this.pending.delete(record);
    record.floors = staleFloors?.() ?? record.floors;
    const hasRestarted = this.world.hosts.some(({ node }, at) => node !== nodes[at]);
    const stalePolicy = hasRestarted ? 0 : oldestPolicy;
    record.stalePolicy = stalePolicy;
    if (response instanceof ProaError) {
      this.onFailed(record, response);
      return response;
    }
    if (call.hasStalePolicy === true) record.floors = { ...record.floors, policy: stalePolicy };
    trace.note(1, () => `call ${record.number} returns ${show(response)}`);
    this.onAnswered(record, response);
    return null;
  }

  /** A node that has had no leader of `default` for a second serves the other spaces under the policy that it has. */
  noteCutOffNodes(): void {
    const { hosts, timeline } = this.world;
    this.cutOffPolicy = Infinity;
    for (const host of hosts) {
      if (host.node?.view(0).leader !== null) this.ledAt.set(host, timeline.now);
      else if (timeline.now - (this.ledAt.get(host) ?? 0) >= cutOffMs)
        this.cutOffPolicy = Math.min(this.cutOffPolicy, host.node.rules(0).revision);
    }
    for (const record of this.pending) {
      if (record.space !== defaultSpace)
        record.floors = { ...record.floors, policy: Math.min(record.floors.policy, this.cutOffPolicy) };
    }
  }

  /** Whether a policy that was in force during the call permits it. */
  isAllowed(record: CallRecord, requirement = record.call.needs): boolean {
    return this.verdictsOf(record, record.floors.policy, requirement).some((verdict) => verdict);
  }

  /** Whether `author` is the user of the call, or none under a policy without users (I15). */
  isAuthor({ identity, floors, stalePolicy }: CallRecord, author: string): boolean {
    const { ledger } = this.world;
    const policies = ledger.policiesFrom(floors.policy);
    if (author === noAuthor) return policies.some(({ enabledAt }) => enabledAt === null);
    // A leader still names the user until it has applied the entry that disables authentication.
    const leaderPolicies = ledger.policiesFrom(Math.min(floors.policy, stalePolicy));
    return author === identity.user && leaderPolicies.some(({ enabledAt }) => enabledAt !== null);
  }

  /** A node does not go back while it runs, and a new member serves nothing from before it was added. */
  staleFloorsOf(space: string, host: Host | undefined): () => Floors {
    const { group, reference } = this.world.ledger.of(space);
    const node = host?.node;
    const joinedAt = (group === 0 && host !== undefined ? this.world.stateOf(host).joinedAt : null) ?? {
      position: 0,
      policy: 0,
    };
    if (node?.hosts(group) !== true) return () => joinedAt;
    const replica = node.inspect(group);
    const position = Math.max(joinedAt.position, reference.positionOf(node.view(group).appliedIndex));
    const policy = Math.max(joinedAt.policy, node.rules(0).revision);
    return () =>
      host?.node === node && node.hosts(group) && node.inspect(group) === replica ? { position, policy } : joinedAt;
  }

  private *verdictsOf(record: CallRecord, oldestPolicy: number, requirement: Requirement | null): Generator<boolean> {
    const { identity, space, startedAt: at, reference, floors } = record;
    for (const policy of this.world.ledger.policiesFrom(oldestPolicy)) {
      for (const store of reference.states.slice(floors.position))
        yield requirement === null || allows(policy, identity, { space, at }, (user) => requirement(user, store));
    }
  }

  private onFailed(record: CallRecord, { code, message, applied }: ProaError): void {
    const { call, space, identity, stalePolicy } = record;
    const text = (): string => `${nameOf(record)} failed with ${code}: ${message}`;
    this.world.trace.note(code.length, () => `call ${record.number} fails with ${code}: ${message}`);
    check(code !== "INTERNAL", "U10", text);
    record.outcome = applied === "no" ? "refused" : "unknown";
    this.counters[record.outcome]++;
    if (call.expect === undefined || call.tolerates?.includes(code) === true || !this.world.isCalm(space)) return;
    const mayBeDenied =
      (identity.token !== undefined && (code === "UNAUTHORIZED" || code === "OUTCOME_UNKNOWN")) ||
      this.verdictsOf(record, stalePolicy, call.needs).some((verdict) => !verdict);
    check(mayBeDenied || code === "REQUEST_EXPIRED", "U8", () => `${text()}, without a fault or a missing permission`);
  }

  private onAnswered(record: CallRecord, response: unknown): void {
    const { call, reference, effects } = record;
    const { ledger } = this.world;
    record.outcome = "answered";
    const position = call.expect === undefined ? null : this.linearize(record, response);
    this.counters[effects.length > 0 ? "applied" : "answered"]++;
    check(this.isAllowed(record), "U4", () => `${nameOf(record)} got a result, which every policy in force forbids`);
    if (position === null) return;
    const before = reference.stateAt(position - 1);
    const after = reference.stateAt(position);
    if (after.policy !== before.policy && after.policy.revokes && after.policy.enabled)
      ledger.revokedFloor = Math.max(ledger.revokedFloor, after.policy.revision);
    const other = this.authors.get(after) ?? record;
    // Renewals of one lease may share a command.
    const isShared = after.leaseSequence !== before.leaseSequence && after.leases.size === before.leases.size;
    check(other === record || isShared, "U1", () => `${nameOf(record)} and ${nameOf(other)} reported the same change`);
    this.authors.set(after, record);
  }

  /** Returns the position of the state that the call has certainly created, if any. */
  private linearize(record: CallRecord, response: unknown): number | null {
    const { call, reference, effects } = record;
    const first = Math.max(record.floors.position, call.sequence?.position ?? 0);
    const matching: number[] = [];
    for (let position = reference.position; position >= first; position--) {
      const { expected, effect } = runAt(record, position);
      if (effect === "other" || !matches(expected, response)) continue;
      matching.push(effect === "next" ? position + 1 : position);
      if (effect === "next") effects.push(position + 1);
      if (call.isStale === true) break;
    }
    check(matching.length > 0, "U1", () => {
      const { expected, effect } = runAt(record, first);
      const truth = `${show(expected)}${effect === "other" ? " with a change that the log lacks" : ""}`;
      return `${nameOf(record)} returned ${show(response)}, which no state during the call explains; the first gives ${truth}`;
    });
    if (call.sequence !== undefined) call.sequence.position = Math.min(...matching);
    return matching.length === 1 ? (effects[0] ?? null) : null;
  }
}

/** Runs a call on the state at `position`. Its effect is none, the next state, or a state that never existed. */
export function runAt(
  { call, reference }: CallRecord,
  position: number,
): { readonly expected: unknown; readonly effect: "none" | "next" | "other" } {
  const before = reference.stateAt(position);
  const store = before.copy();
  const next = reference.states[position + 1] ?? before;
  store.entry = next.entry;
  store.author = next.author; // the check of effects compares it with the user
  const expected = call.expect?.(store, next);
  return {
    expected,
    effect: !store.hasChangedSince(before) ? "none" : next !== before && store.equals(next) ? "next" : "other",
  };
}

function resultOf({ expect, tolerates = [] }: Call, error: unknown): unknown {
  if (!(error instanceof ProaError)) throw error;
  const { code, message, revision, applied } = error;
  const isResult = expect !== undefined && applied === "no" && resultCodes.has(code) && !tolerates.includes(code);
  return isResult ? { error: code, message, revision } : error;
}

export function nameOf({ number, call: { name, input, host }, identity, space }: CallRecord): string {
  const request = input === undefined ? name : `${name} ${show(input)}`;
  return `call ${number} (${request} as ${identity.user ?? "nobody"} in ${space}${host === undefined ? "" : ` at n${host.id}`})`;
}
