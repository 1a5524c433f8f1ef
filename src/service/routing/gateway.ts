/**
 * Takes a request to where it can run: this node, or the leader. Holds it while there is no leader, within limits, and tries
 * again only what has definitely not happened, so that nothing runs twice (rules C2 and C4).
 */
import type { RpcOutcome } from "../../client/rpc/connection.ts";
import { ByteReader } from "../../lib/byte_reader.ts";
import { Deadlines } from "../../lib/deadlines.ts";
import { CorruptError, ProaError } from "../../lib/errors.ts";
import type { Security } from "../../client/security.ts";
import type {
  Clock,
  GroupView,
  NodeService,
  ReadOutcome,
  Refusal,
  RefusalReason,
  WriteOutcome,
} from "../../node/mod.ts";
import type { GroupId, Index, NodeId } from "../../raft/mod.ts";
import { areOutdated, markPayloads, readResult, unmarkResults } from "../../wire/mod.ts";
import type { PayloadMarks, RpcRequest } from "../../wire/mod.ts";
import type { AuditLog } from "../../auth/audit_log.ts";
import type { Rules } from "../../auth/rules.ts";
import { groupZero, spaceOf } from "../group.ts";
import { Access } from "../access/access.ts";
import { auditWrite } from "../access/audit.ts";
import { type Caller, stranger } from "../access/caller.ts";
import { nodeTimeoutMs } from "../limits.ts";
import type { ServiceLimits } from "../limits.ts";
import {
  heldError,
  readTimeoutError,
  refusalError,
  reusedError,
  unknownError,
} from "../../protocols/rest/request/http_errors.ts";
import type { HeldReason } from "../../protocols/rest/request/http_errors.ts";
import { quotaProblem } from "../spaces/quota.ts";
import { LeaderConnections } from "./leader_connections.ts";
import { PageReports } from "./page_reports.ts";
import type { PeerLinks } from "./peer_links.ts";

/** A batch of commands or queries that was checked. The gateway owns its bytes. */
export type ServiceRequest = Omit<RpcRequest, "requestId" | "kind" | "proof"> & {
  readonly kind: "write" | "read";
  /** Without it: a client that has proved nothing. */
  readonly caller?: Caller;
};

export type PassedRequest = Omit<ServiceRequest, "kind"> & Pick<RpcRequest, "kind">;

/** The end of a request, whether it ran here or was forwarded. */
export type ServiceOutcome =
  /** `body` holds a result or an answer for each command or query, and is valid only during the call. */
  | { readonly kind: "done"; readonly body: Uint8Array; readonly appliedIndex: Index }
  | { readonly kind: "failed"; readonly error: ProaError };

export interface GatewayOptions {
  readonly node: NodeService;
  readonly clock: Clock;
  readonly limits: ServiceLimits;
  /** What carries requests to other nodes; null where that is just the network. */
  readonly links: PeerLinks | null;
  /** How they are spoken to. */
  readonly security: Security;
  readonly access?: Access;
}

interface Pending {
  readonly request: ServiceRequest;
  readonly done: (outcome: ServiceOutcome) => void;
  readonly deadline: number;
  /** What it waits for: the newest rules, this node, a change of leader, or the leader; `ended` is answered. */
  phase: "checked" | "asked" | "held" | "forwarded" | "ended";
  /** Whether its client was looked at by the newest rules before it is refused. */
  renewed: boolean;
  /** Whether the log may have taken over its bytes. */
  proposed: boolean;
  heldReason: HeldReason;
  /** Why it would be refused by the rules that this node knew. */
  problem: ProaError | null;
  /** How many members of its group were asked, where this node is none. */
  hostsAsked: number;
  /** Whether it counts in what this node holds. */
  counted: boolean;
}

/** Of so many groups it is remembered what their members told: more than there can be at a time. */
const toldMax = 10_000;

const noReason: HeldReason = { kind: "refused", reason: "noLeader" };

export class Gateway {
  private readonly options: GatewayOptions;
  private readonly access: Access;
  private readonly connections: LeaderConnections;
  private readonly deadlines: Deadlines<Pending>;
  private readonly stopListening: () => void;
  private readonly pages: PageReports;
  /** What members told of groups that this node does not host. */
  private readonly told = new Map<GroupId, ReturnType<Gateway["viewOf"]>>();
  /** In the order of their arrival. */
  private readonly held = new Set<Pending>();
  private countedRequests = 0;
  private countedBytes = 0;
  private cancelRetryTimer: (() => void) | null = null;
  private retryDeferred = false;
  private stopping = false;
  /** Requests that are not answered yet. */
  private pendingCount = 0;
  /** Called when there are none; null while new ones are taken. */
  private onDrained: (() => void) | null = null;

  constructor(options: GatewayOptions) {
    this.options = options;
    this.access = options.access ?? new Access(options);
    this.connections = new LeaderConnections(options);
    this.pages = new PageReports({ ...options, access: this.access }, this.connections);
    this.deadlines = new Deadlines(options.clock, (pending) => {
      this.onExpired(pending);
    });
    this.stopListening = options.node.onChange((group) => {
      this.pages.follow(group);
      this.deferRetry();
    });
  }

  /** `done` is called exactly once, perhaps before this returns, within the time that the request names. */
  submit(request: ServiceRequest, done: (outcome: ServiceOutcome) => void): void {
    const { audit } = this.access;
    if (audit?.writes === true && request.kind === "write") return this.submitTold(audit, request, done);
    this.submitMarked(request, done);
  }

  /** The same with a line in the audit log once it has ended. */
  private submitTold(audit: AuditLog, request: ServiceRequest, done: (outcome: ServiceOutcome) => void): void {
    const { caller = stranger, body, group } = request;
    this.submitMarked(request, (outcome) => {
      const space = spaceOf({ node: this.options.node, group });
      auditWrite(
        audit,
        caller,
        { space, commands: body },
        outcome.kind === "done" ? { results: outcome.body } : outcome,
      );
      done(outcome);
    });
  }

  private submitMarked(request: ServiceRequest, done: (outcome: ServiceOutcome) => void): void {
    // Only at the first node: a forwarded request is marked already.
    const marked = request.kind === "write" && request.hops === 0 ? markPayloads(request.body) : null;
    if (marked === null) return this.admit(request, done);
    this.admit({ ...request, body: marked.commands, inFrame: true }, (outcome) => {
      done(withoutMarks(outcome, marked.marks));
    });
  }

  private admit(request: ServiceRequest, done: (outcome: ServiceOutcome) => void): void {
    const deadline = this.options.clock.now() + nodeTimeoutMs(request.timeoutMs);
    const pending: Pending = {
      request,
      done,
      deadline,
      phase: "asked",
      heldReason: noReason,
      counted: false,
      problem: null,
      renewed: false,
      proposed: false,
      hostsAsked: 0,
    };
    this.deadlines.add(pending);
    this.pendingCount++;
    if (this.isStopping) this.refuse(pending, "stopping", null);
    else this.ask(pending);
  }

  get isStopping(): boolean {
    return this.stopping || this.onDrained !== null;
  }

  /** Refuses new requests, which other nodes may still take. Resolves once all others are answered; {@link stop} ends them. */
  drain(): Promise<void> {
    return new Promise((resolve) => {
      this.onDrained = resolve;
      if (this.pendingCount === 0) resolve();
    });
  }

  /** Ends every request: what was proposed or forwarded as unknown, the rest as not applied. */
  stop(): void {
    this.stopping = true;
    this.stopListening();
    this.pages.stop();
    this.cancelRetryTimer?.();
    this.connections.close();
    for (const pending of this.deadlines.clear()) {
      const mayBeProposed = pending.phase === "asked" && pending.request.kind === "write";
      if (mayBeProposed) this.fail(pending, unknownError({ kind: "stopping" }));
      else this.refuse(pending, "stopping", null);
    }
  }

  /** Sends `request` to another node in the name of `caller`: what no node may hold, or send again. */
  pass(to: NodeId, { caller = stranger, ...request }: PassedRequest, done: (outcome: RpcOutcome) => void): void {
    const proof = this.access.proofOf(caller);
    const passed = { ...request, hops: request.hops + 1, ...(proof !== null && { proof }) };
    this.connections.forward(to, passed, (outcome) => {
      if ("response" in outcome && !this.options.node.hosts(request.group)) {
        const { term, leader, revision, appliedIndex } = outcome.response;
        if (this.told.size > toldMax) this.told.clear(); // most of those groups were removed
        this.told.set(request.group, { term, leader, revision, appliedIndex });
      }
      done(outcome);
    });
  }

  /** What this node knows of a group: of one that it does not host, what a member told it last. */
  viewOf(group: GroupId): Pick<GroupView, "term" | "leader" | "revision" | "appliedIndex"> {
    const { node } = this.options;
    if (node.hosts(group)) return node.view(group);
    const [leader = null] = node.whereIs(group);
    return this.told.get(group) ?? { term: 0, leader, revision: 0, appliedIndex: 0 };
  }

  private ask(pending: Pending): void {
    const { group, kind, body, count, consistency, inFrame, caller = stranger } = pending.request;
    const { node } = this.options;
    const { access } = this;
    const { rules } = access;
    const space = spaceOf({ node, group });
    const problem = rules.enabled ? access.problemWith(caller, kind, body, space) : null;
    if (problem !== null) return this.renew(pending, problem);
    if (!node.hosts(group)) return this.forwardToHost(pending);
    pending.phase = "asked";
    if (kind === "write") {
      const full = quotaProblem({ node, group }, body);
      if (full !== null) return this.fail(pending, full);
      const commands = access.asUser(caller, body, space);
      const owned = inFrame === true && commands === body && !pending.proposed;
      pending.proposed = true;
      const stamp = group === groupZero ? rules.stamp : 0; // only its store knows the rules
      node.write(group, { commands, count, owned, stamp }, (outcome) => {
        this.onWritten(pending, outcome);
      });
    } else {
      node.read(group, { queries: body, count, consistency }, (outcome) => {
        this.onRead(pending, outcome, rules);
      });
    }
  }

  /** Before a client is refused: by the newest rules it may be allowed what it asks for. */
  private renew(pending: Pending, problem: ProaError): void {
    const { caller = stranger, consistency } = pending.request;
    if (pending.renewed || consistency === "stale") return this.fail(pending, problem);
    pending.renewed = true;
    pending.phase = "checked";
    pending.problem = problem;
    void this.access.renew(caller).then(() => {
      if (pending.phase === "checked") this.ask(pending);
    });
  }

  private onWritten(pending: Pending, outcome: WriteOutcome): void {
    if (pending.phase !== "asked") return; // its time was up
    switch (outcome.kind) {
      case "applied":
        if (areOutdated(outcome.results)) return this.ask(pending); // the rules changed before it took effect: it has not
        this.end(pending, { kind: "done", body: outcome.results, appliedIndex: outcome.index });
        return;
      case "notApplied":
        this.onRefused(pending, outcome);
        return;
      case "unknown":
        this.fail(pending, unknownError({ kind: outcome.reason }));
    }
  }

  /** `rules`: those by which it was allowed. */
  private onRead(pending: Pending, outcome: ReadOutcome, rules: Rules): void {
    if (pending.phase !== "asked") return; // its time was up
    const { access } = this;
    const { caller = stranger, body, group } = pending.request;
    if (outcome.kind === "answered" && access.rules.enabled) {
      const space = spaceOf({ node: this.options.node, group });
      const problem =
        (access.rules === rules ? null : access.problemWith(caller, "read", body, space)) ??
        access.problemWithAnswer(caller, { queries: body, answers: outcome.answers, space });
      if (problem !== null) return this.fail(pending, problem);
    }
    if (outcome.kind === "answered") {
      this.end(pending, { kind: "done", body: outcome.answers, appliedIndex: outcome.appliedIndex });
    } else {
      this.onRefused(pending, outcome);
    }
  }

  /** It has not taken effect, so it may be forwarded, held, or refused. */
  private onRefused(pending: Pending, { reason, leader }: Refusal): void {
    if (reason === "overloaded" || reason === "stopping" || reason === "removed") this.refuse(pending, reason, leader);
    else if (reason === "notLeader" && leader !== null && leader !== this.options.node.id)
      this.forward(pending, leader);
    else this.hold(pending, { kind: "refused", reason });
  }

  /** To a member of a group that this node is none of: to another one each time, because one may be down. */
  private forwardToHost(pending: Pending): void {
    const hosts = this.options.node.whereIs(pending.request.group);
    const host = hosts[pending.hostsAsked++ % hosts.length];
    if (host === undefined) this.hold(pending, noReason);
    else this.forward(pending, host);
  }

  private forward(pending: Pending, leader: NodeId): void {
    const { clock, limits } = this.options;
    const { request } = pending;
    const remainingMs = Math.floor(pending.deadline - clock.now());
    if (request.hops >= limits.hopsMax) return this.fail(pending, tooManyHops(request.hops));
    if (remainingMs < 1 || !this.count(pending)) return this.hold(pending, pending.heldReason);
    pending.phase = "forwarded";
    this.deadlines.delete(pending); // the connection keeps the time from here on: it knows whether the request has left
    this.pass(leader, { ...request, timeoutMs: remainingMs }, (outcome) => {
      this.onForwarded(pending, leader, outcome);
    });
  }

  private onForwarded(pending: Pending, leader: NodeId, outcome: RpcOutcome): void {
    switch (outcome.kind) {
      case "done": {
        const { body, appliedIndex } = outcome.response;
        if (isWhole(pending.request, body)) this.end(pending, { kind: "done", body, appliedIndex });
        else this.onLost(pending, leader, "its answer is damaged");
        return;
      }
      case "lost":
        this.onLost(pending, leader, outcome.reason);
        return;
      case "notSent":
        this.deadlines.add(pending);
        this.hold(pending, { kind: "unreachable", leader, why: outcome.reason });
        return;
      case "refused": {
        const { response, error } = outcome;
        if (response.status === "unknown" && error.applied === "no") {
          return this.onLost(pending, leader, "its answer contradicts itself");
        }
        if (error.code === "UNAUTHORIZED" && !pending.renewed) {
          this.deadlines.add(pending);
          return this.renew(pending, error); // the leader has rules that this node has not applied yet
        }
        const reason = response.status === "notApplied" ? reasonToHold(error) : null;
        if (reason === null) return this.fail(pending, error);
        this.deadlines.add(pending);
        this.hold(pending, { kind: "refused", reason });
      }
    }
  }

  /** The leader got it, and its outcome is unknown: a read is sent again, a write never. */
  private onLost(pending: Pending, leader: NodeId, why: string): void {
    if (pending.request.kind === "write") return this.fail(pending, unknownError({ kind: "connection", leader, why }));
    this.deadlines.add(pending);
    this.hold(pending, { kind: "unreachable", leader, why });
  }

  /** Keeps a request until the next change. Only the node that the client asked waits: the others refuse at once. */
  private hold(pending: Pending, reason: HeldReason): void {
    pending.heldReason = reason;
    const refusal = reason.kind === "refused" ? reason.reason : "noLeader";
    if (this.stopping) return this.refuse(pending, "stopping", null);
    if (pending.request.hops > 0) return this.refuse(pending, refusal, null);
    if (!this.count(pending)) return this.refuse(pending, "overloaded", null);
    pending.phase = "held";
    this.held.add(pending);
    this.cancelRetryTimer ??= this.options.clock.at(this.options.clock.now() + this.options.limits.retryMs, () => {
      this.cancelRetryTimer = null;
      this.retry();
    });
  }

  /** Later, because the node may be in the middle of the change that it announces. */
  private deferRetry(): void {
    if (this.retryDeferred || this.held.size === 0) return;
    this.retryDeferred = true;
    this.options.clock.defer(() => {
      this.retryDeferred = false;
      this.retry();
    });
  }

  private retry(): void {
    const held = [...this.held];
    this.held.clear();
    for (const pending of held) {
      if (pending.phase === "held") this.ask(pending);
    }
  }

  private onExpired(pending: Pending): void {
    const { node } = this.options;
    const { kind, timeoutMs, group } = pending.request;
    if (pending.phase === "held") this.fail(pending, heldError(kind, pending.heldReason, timeoutMs));
    else if (pending.phase === "checked" && pending.problem !== null) this.fail(pending, pending.problem);
    else if (kind === "write") this.fail(pending, unknownError({ kind: "timeout", timeoutMs }));
    else {
      const leader = node.hosts(group) ? node.view(group).leader : null;
      this.fail(pending, readTimeoutError({ id: leader, isSelf: leader === node.id }, timeoutMs));
    }
  }

  /** Whether there is room to keep the request here. */
  private count(pending: Pending): boolean {
    if (pending.counted) return true;
    const { heldRequestsMax, heldBytesMax } = this.options.limits;
    const bytes = this.countedBytes + pending.request.body.length;
    if (this.countedRequests >= heldRequestsMax || bytes > heldBytesMax) return false;
    pending.counted = true;
    this.countedRequests++;
    this.countedBytes = bytes;
    return true;
  }

  private refuse(pending: Pending, reason: RefusalReason, leader: NodeId | null): void {
    this.fail(pending, refusalError(pending.request.kind, { reason, leader }, this.options.node));
  }

  private fail(pending: Pending, error: ProaError): void {
    this.end(pending, { kind: "failed", error });
  }

  private end(pending: Pending, outcome: ServiceOutcome): void {
    if (pending.phase === "held") this.held.delete(pending);
    if (pending.counted) {
      this.countedRequests--;
      this.countedBytes -= pending.request.body.length;
    }
    pending.phase = "ended";
    this.deadlines.delete(pending);
    this.pendingCount--;
    pending.done(outcome);
    if (this.pendingCount === 0) this.onDrained?.();
  }
}

function withoutMarks(outcome: ServiceOutcome, marks: PayloadMarks): ServiceOutcome {
  if (outcome.kind === "failed") return outcome;
  const body = unmarkResults(outcome.body, marks);
  return body === null ? { kind: "failed", error: reusedError() } : { ...outcome, body };
}

/** Whether `body`, which another node sent, holds a result or an answer for all that was asked, and nothing else. */
function isWhole({ kind, count }: ServiceRequest, body: Uint8Array): boolean {
  try {
    const reader = new ByteReader(body);
    for (let i = 0; i < count; i++) {
      if (kind === "write") readResult(reader);
      else reader.skip(reader.u32());
    }
    return reader.remaining === 0;
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    return false;
  }
}

/** Why to try again, where the answer only says that the node does not lead; null for any other. */
function reasonToHold(error: ProaError): RefusalReason | null {
  switch (error.code) {
    case "NOT_LEADER":
    case "NO_LEADER":
    case "TOO_MANY_HOPS":
    case "STOPPING":
    case "REMOVED":
      return "noLeader";
    case "TRANSFERRING":
      return "transferring";
    default:
      return null;
  }
}

function tooManyHops(hops: number): ProaError {
  return new ProaError(
    "TOO_MANY_HOPS",
    `Cannot ask the leader: ${hops} nodes handed the request on and none of them leads`,
    {
      hint: "a leader was just elected or lost: try again",
    },
  );
}
