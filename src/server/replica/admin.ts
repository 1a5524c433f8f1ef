/** Leadership transfers and membership changes of a replica. A follower forwards them to the leader's service port. */
import { exchange } from "../../client/http/exchange.ts";
import { parseServerError } from "../../client/http/server_error.ts";
import type { Security } from "../../client/security.ts";
import { proa, ProaError } from "../../lib/errors.ts";
import { parseJson } from "../../lib/json.ts";
import { sleep } from "../../lib/sleep.ts";
import type { MachineNode } from "../../raft_app/mod.ts";
import type { MembershipOutcome, TransferOutcome } from "../../driver/mod.ts";
import { systemClock } from "../../runtime/system_clock.ts";
import type { TransferResult } from "../../service/cluster/leadership.ts";
import {
  checkServer,
  type MemberChangeResult,
  setsOf,
  checkMove,
  type MemberChange,
} from "../../service/cluster/members.ts";
import { membershipError } from "../../service/cluster/membership_errors.ts";
import { otherLeaderError, transferError } from "../../service/errors.ts";
import type { Server } from "../../raft/mod.ts";
import { memberChangeOf } from "../../protocols/rest/cluster/cluster_routes.ts";
import { parseBody } from "../../protocols/rest/request/handlers.ts";

interface Results {
  readonly "/v1/leader/transfer": TransferResult;
  readonly "/v1/members": MemberChangeResult;
}

export type AdminPath = keyof Results;

/** A request as the HTTP API defines it. */
export interface AdminRequest<Path extends AdminPath = AdminPath> {
  readonly path: Path;
  readonly body: Uint8Array;
  readonly deadline: number;
  readonly mayForward: boolean;
}

/** Marks a forwarded request, which is not forwarded again (rule C4). */
export const forwardedHeader = "x-proa-hops";
const retryMs = 50;
const attemptMsMax = 60_000;

export class ReplicaAdmin {
  constructor(
    private readonly node: MachineNode,
    private readonly security: Security,
    private readonly followMember: (server: Server) => Promise<boolean>,
  ) {}

  /** Repeats a request while it fails without effect for a transient reason. */
  async retry<Path extends AdminPath>(path: Path, json: object, deadline: number): Promise<Results[Path]> {
    const body = new TextEncoder().encode(JSON.stringify(json));
    await Promise.resolve(); // a listener may call this in the middle of a turn
    for (;;) {
      try {
        return (await this.run({ path, body, deadline, mayForward: true })) as Results[Path];
      } catch (error) {
        const isTransient = error instanceof ProaError && error.exit === 3 && this.node.closeReason === null;
        if (!isTransient || systemClock.now() + 4 * retryMs > deadline) throw error;
        await sleep(retryMs);
      }
    }
  }

  /** Makes one attempt. */
  async run(request: AdminRequest): Promise<unknown> {
    const change = request.path === "/v1/members" ? memberChangeOf(parseBody("POST /v1/members", request.body)) : null;
    if (change !== null && "server" in change.request) checkServer(change.request.server);
    if (change?.request.kind === "move") await checkMove(change.request.server, change.plan, this.followMember);
    const { leadership, servers, id } = this.node;
    const leader = servers.find((server) => server.id === leadership.leader);
    if (leader !== undefined && leader.id !== id && request.mayForward) return this.forward(leader.service, request);
    return change === null ? this.transfer(request) : this.changeMembers(change, request.deadline);
  }

  private async forward(endpoint: string, { path, body, deadline }: AdminRequest): Promise<unknown> {
    const ms = Math.max(1, Math.min(attemptMsMax, Math.floor(deadline - systemClock.now())));
    const headers = { [forwardedHeader]: "1", "x-proa-timeout-ms": String(ms) };
    const request = { method: "POST", path, headers, body: new Uint8Array(body) } as const;
    const result = await exchange(
      endpoint,
      request,
      { headersTimeoutMs: ms, totalTimeoutMs: ms },
      { security: this.security, authorization: null },
    );
    if (result.kind === "failed") {
      const code = result.sent === "no" ? "NO_LEADER" : "OUTCOME_UNKNOWN";
      throw result.rejection ?? new ProaError(code, `The leader at ${endpoint} did not respond: ${result.reason}`);
    }
    const { status, body: response } = result.response;
    if (status === 200) return parseJson(response);
    throw parseServerError(response, status) ?? new ProaError("OUTCOME_UNKNOWN", `The leader returned HTTP ${status}`);
  }

  private async transfer({ body, deadline }: AdminRequest): Promise<TransferResult> {
    const { node } = this;
    const to = parseBody("POST /v1/leader/transfer", body).to ?? null;
    const { term, isLeader } = node.leadership;
    const unchanged = { from: node.id, to: node.id, term_before: term, term, elapsed_ms: 0 };
    if (isLeader && to === node.id) return unchanged;
    const startedAt = systemClock.now();
    const outcome = await before<TransferOutcome>(deadline, (done) => node.transferLeader(to, done));
    if (outcome.kind !== "transferred") throw transferError(outcome, node, to);
    if (to !== null && outcome.leader !== to) throw otherLeaderError(outcome.leader, to);
    return {
      ...unchanged,
      to: outcome.leader,
      term: outcome.term,
      elapsed_ms: Math.round(systemClock.now() - startedAt),
    };
  }

  private async changeMembers(change: MemberChange, deadline: number): Promise<MemberChangeResult> {
    const outcome = await before<MembershipOutcome>(deadline, (done) => this.node.changeMembership(change, done));
    if (outcome.kind !== "changed" && outcome.kind !== "planned") throw membershipError(outcome, this.node);
    return { changed: outcome.kind === "changed", before: setsOf(outcome.before), after: setsOf(outcome.after) };
  }
}

function before<T>(deadline: number, start: (done: (outcome: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = systemClock.at(deadline, () =>
      reject(new ProaError("OUTCOME_UNKNOWN", "The change was not confirmed in time", { hint: proa`cluster status` })),
    );
    start((outcome) => {
      cancel();
      resolve(outcome);
    });
  });
}
