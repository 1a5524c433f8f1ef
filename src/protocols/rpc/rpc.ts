/** The WebSocket at /rpc: batches of commands and queries as frames, many in flight, answered in any order. */
import type { ServerRequest, ServerWebSocket, WebSocketHandler, WebSocketReceiver } from "../../net/http/types.ts";
import { unreachable } from "../../lib/assert.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { CorruptError, invalidRequest, ProaError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import type { NodeService } from "../../node/mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import {
  decodeQuery,
  decodeRequest,
  levelOf,
  requestIdOf,
  validateCommands,
  validateQueries,
  writeError,
  writeResponseHeader,
} from "../../wire/mod.ts";
import type { CommandLimits, RpcRequest, RpcStatus } from "../../wire/mod.ts";
import type { Access } from "../../service/access/access.ts";
import { auditRefusal } from "../../service/access/audit.ts";
import { type Caller, stranger } from "../../service/access/caller.ts";
import { statusJson } from "../rest/cluster/status_json.ts";
import { groupZero, spaceOf } from "../../service/group.ts";
import type { ComparingRequest } from "../../service/keys/range_comparisons.ts";
import type { Gateway, ServiceOutcome } from "../../service/routing/gateway.ts";
import type { ServiceLimits } from "../../service/limits.ts";
import type { RequestCounts } from "../../service/metrics/request_counts.ts";
import type { ServiceContext } from "../rest/request/exchange.ts";
import { parseTarget } from "../rest/request/target.ts";
import { guestStatus } from "../rest/spaces/guest_status.ts";
import { spaceTargetOf } from "../rest/spaces/in_space.ts";
import type { ServedSpaces } from "../../service/spaces/served_spaces.ts";
import { pollHost } from "../../service/spaces/watch_relay.ts";

const utf8 = new TextEncoder();

/** What a frame may hold depends on what the cluster has agreed on. */
type FrameLimits = ServiceLimits & CommandLimits;

/** How many clients of another node are remembered: each has another proof every few minutes. */
const forwardedMax = 10_000;

/** What went wrong on connections, ever rising. */
export interface RpcCounters {
  /** Frames that were damaged or of another version. */
  framesCorrupt: number;
  /** Connections that were closed because they did not read their answers. */
  slowClientsClosed: number;
}

export function newRpcCounters(): RpcCounters {
  return { framesCorrupt: 0, slowClientsClosed: 0 };
}

export interface RpcServiceOptions {
  readonly node: NodeService;
  readonly gateway: Gateway;
  readonly spaces: ServedSpaces<Pick<ServiceContext, "events" | "space" | "watches">>;
  readonly limits: ServiceLimits;
  readonly logger: Logger;
  readonly counters: RpcCounters;
  readonly requests: RequestCounts;
  readonly access: Access;
  /** Sees to it that transactions may compare ranges; rejects with what is in the way. */
  readonly agreeOnRanges: (request: ComparingRequest) => Promise<void>;
}

export class RpcService implements WebSocketHandler {
  readonly messageBytesMax: number;
  private readonly options: RpcServiceOptions;
  /** One for all connections: an answer is written and sent in one go. */
  private readonly writer = new ByteWriter(64 * 1024);

  constructor(options: RpcServiceOptions) {
    this.options = options;
    this.messageBytesMax = options.limits.messageBytesMax;
  }

  open(socket: ServerWebSocket, handshake: ServerRequest): WebSocketReceiver {
    const space = spaceTargetOf(parseTarget(handshake.url).path)?.name ?? null;
    const caller = this.options.access.callerOf(handshake);
    return new RpcSession(socket, { caller, space, ...this.options }, this.writer);
  }
}

class RpcSession implements WebSocketReceiver {
  private readonly socket: ServerWebSocket;
  /** `space` is the one that the path of the connection names: its frames say group 0 for it. */
  private readonly options: RpcServiceOptions & { readonly caller: Caller; readonly space: string | null };
  private readonly writer: ByteWriter;
  /** Clients of a node that forwards their requests, by what it says of them. */
  private readonly forwarded = new Map<string, Caller>();
  /** What waits for changes on this connection. */
  private readonly polls = new Set<{ cancel: () => void }>();
  private closed = false;
  private known: { readonly level: number; readonly ofCluster: FrameLimits; readonly ofSpaces: FrameLimits } | null =
    null;

  constructor(socket: ServerWebSocket, options: RpcSession["options"], writer: ByteWriter) {
    this.socket = socket;
    this.options = options;
    this.writer = writer;
  }

  message(frame: Uint8Array): void {
    if (this.closed || this.isTooSlow()) return;
    const request = this.decode(frame);
    if (request === null) return;
    const group = this.groupOf(request);
    if (group === null) void this.findGroup(request);
    else this.take(group === request.group ? request : { ...request, group });
  }

  /** Which group a request means, as far as this node knows; null: it knows none. */
  private groupOf({ group }: RpcRequest): GroupId | null {
    const { space, spaces } = this.options;
    if (space === null || group !== groupZero) return spaces.has(group) ? group : null;
    return spaces.named(space)?.id ?? null;
  }

  /** The space may have been made a moment ago. */
  private async findGroup(request: RpcRequest): Promise<void> {
    const { space, spaces, access } = this.options;
    await access.catchUp();
    const group = this.groupOf(request);
    if (group !== null) return this.take({ ...request, group });
    const stranger = access.problemWithNeed(this.callerOf(request), "user");
    const isNamed = space !== null && request.group === groupZero;
    const missing = isNamed
      ? spaces.unknown(space)
      : invalidRequest(request.kind, `there is no group ${request.group}`);
    this.end({ ...request, group: groupZero }, { kind: "failed", error: stranger ?? missing });
  }

  private take(request: RpcRequest, limits = this.limitsIn(request.group)): void {
    const problem = requestProblem(request, limits);
    if (problem?.code === "UPGRADE_NEEDED") return void this.agree(request, limits);
    if (problem !== null) {
      this.end(request, { kind: "failed", error: problem });
      return;
    }
    const caller = this.callerOf(request);
    if (request.kind === "status") return this.tellStatus(request, caller);
    if (!isForGateway(request)) return this.poll(request, caller);
    this.options.gateway.submit({ ...request, caller }, (outcome) => {
      this.end(request, outcome, caller);
    });
  }

  /** The first transaction that compares ranges waits until every member is known to read it. */
  private async agree(request: RpcRequest, limits: FrameLimits): Promise<void> {
    const { group, body: commands, timeoutMs } = request;
    const caller = this.callerOf(request);
    try {
      await this.options.agreeOnRanges({ caller, group, commands, timeoutMs });
    } catch (error) {
      if (!(error instanceof ProaError)) throw error;
      return this.end(request, { kind: "failed", error }, caller);
    }
    this.take(request, { ...limits, comparesRanges: true });
  }

  close(): void {
    this.closed = true;
    for (const { cancel } of this.polls) cancel();
    this.polls.clear();
  }

  /** The client of the connection; or the one that a node forwards for, where it proves that. */
  private callerOf({ proof, hops }: RpcRequest): Caller {
    // What a node forwards without a proof is of a stranger, whoever the node may be.
    if (proof === undefined) return hops === 0 ? this.options.caller : stranger;
    let caller = this.forwarded.get(proof);
    if (caller === undefined) {
      if (this.forwarded.size >= forwardedMax) this.forwarded.clear();
      caller = this.options.access.callerOfProof(proof, this.options.caller.from);
      this.forwarded.set(proof, caller);
    }
    return caller;
  }

  private tellStatus(request: RpcRequest, caller: Caller): void {
    const { node, access, gateway } = this.options;
    access.decide(
      caller,
      (client) => access.problemWithNeed(client, "user"),
      (problem) => {
        if (problem !== null) return this.end(request, { kind: "failed", error: problem }, caller);
        const { group } = request;
        const status = node.hosts(group) ? statusJson(node.status(group)) : guestStatus({ node, group }, gateway);
        const { appliedIndex } = gateway.viewOf(group);
        this.end(request, { kind: "done", body: utf8.encode(JSON.stringify(status)), appliedIndex });
      },
    );
  }

  private poll(request: RpcRequest, caller: Caller): void {
    const { requestId, kind, group, body, timeoutMs } = request;
    const query = decodeQuery(body);
    if (query.kind !== "changes") {
      const error = invalidRequest("watch", `the query is a ${query.kind}`);
      this.end(request, { kind: "failed", error });
      return;
    }
    // The receiver owns the frame, but a small query must not keep a large frame alive.
    const kept = {
      ...query,
      start: new Uint8Array(query.start),
      end: query.end === null ? null : new Uint8Array(query.end),
    };
    const poll = { cancel: (): void => undefined };
    this.polls.add(poll);
    const { node, spaces, gateway, access } = this.options;
    const space = spaceOf({ node, group });
    const end = (outcome: ServiceOutcome): void => {
      this.polls.delete(poll);
      this.end({ requestId, kind, group }, outcome, caller);
    };
    access.decide(
      caller,
      (client) => access.problemWithQuery(client, kept, space),
      (problem) => {
        if (!this.polls.has(poll)) return; // the connection was closed meanwhile
        if (problem !== null) end({ kind: "failed", error: problem });
        else if (node.hosts(group)) {
          const { watches } = spaces.contextOf({ name: space, id: group });
          poll.cancel = watches.poll({ query: kept, timeoutMs, caller }, end);
        } else
          pollHost({ node, gateway }, { ...request, query: kept, caller }, (outcome) => {
            if (this.polls.has(poll)) end(outcome);
          });
      },
    );
  }

  /** With the level of the cluster, which decides what may be written about it: in the space `default`. */
  private limitsIn(group: GroupId): FrameLimits {
    const { level } = this.options.node.view(groupZero);
    let { known } = this;
    if (known?.level !== level) {
      const ofSpaces = { ...this.options.limits, comparesRanges: level >= levelOf.ranges };
      this.known = known = { level, ofSpaces, ofCluster: { ...ofSpaces, level } };
    }
    return group === groupZero ? known.ofCluster : known.ofSpaces;
  }

  /** Null when the frame is damaged: by then the client has an answer that says so, or is disconnected. */
  private decode(frame: Uint8Array): RpcRequest | null {
    try {
      return decodeRequest(frame);
    } catch (error) {
      if (!(error instanceof CorruptError)) throw error;
      this.options.counters.framesCorrupt++;
      const requestId = requestIdOf(frame);
      if (requestId === null) this.drop(1007, "a frame that is too short");
      else
        this.respond(
          { requestId, group: groupZero },
          { kind: "failed", error: invalidRequest("read the frame", error.message) },
        );
      return null;
    }
  }

  /** Counts a request that was understood, and answers it. */
  private end(
    { requestId, kind, group }: Pick<RpcRequest, "requestId" | "kind" | "group">,
    outcome: ServiceOutcome,
    caller = this.options.caller,
  ): void {
    if (outcome.kind === "failed") auditRefusal(this.options.access.audit, caller, `frame ${kind}`, outcome.error);
    this.options.requests.addRpc(kind, statusOf(outcome));
    this.respond({ requestId, group }, outcome);
  }

  private respond({ requestId, group }: Pick<RpcRequest, "requestId" | "group">, outcome: ServiceOutcome): void {
    if (this.closed || this.isTooSlow()) return;
    const { writer } = this;
    const { term, leader, revision, appliedIndex } = this.options.gateway.viewOf(group);
    writer.reset();
    writeResponseHeader(writer, { status: statusOf(outcome), requestId, leader, term, revision, appliedIndex });
    switch (outcome.kind) {
      case "done":
        writer.bytes(outcome.body);
        break;
      case "failed":
        writeError(writer, outcome.error);
        break;
      default:
        unreachable(outcome);
    }
    this.socket.send(writer.peek());
  }

  /** Closes the connection of a client that sends requests and reads no answers: they would fill the memory. */
  private isTooSlow(): boolean {
    if (this.socket.bufferedBytes <= this.options.limits.unreadBytesMax) return false;
    this.options.counters.slowClientsClosed++;
    this.drop(1013, "too many answers are unread");
    return true;
  }

  private drop(code: number, reason: string): void {
    this.closed = true;
    this.options.logger.log("debug", "rpc connection dropped", { code, reason });
    this.socket.close(code, reason);
  }
}

function isForGateway(request: RpcRequest): request is RpcRequest & { readonly kind: "write" | "read" } {
  return request.kind === "write" || request.kind === "read";
}

/** What is wrong with a request, as far as it shows without running it; null if nothing. */
function requestProblem(request: RpcRequest, limits: FrameLimits): ProaError | null {
  const { timeoutMs, count, body, kind } = request;
  if (timeoutMs < 1 || timeoutMs > limits.timeoutMsMax) {
    return invalidRequest(kind, `the timeout is ${timeoutMs} ms, not from 1 to ${limits.timeoutMsMax}`);
  }
  if (kind === "status")
    return body.length + count === 0 ? null : invalidRequest("tell the status", "the request has a body");
  const check = kind === "write" ? validateCommands(body, limits) : validateQueries(body);
  if (!check.ok) return new ProaError(check.code, check.message);
  if (check.count !== count) return invalidRequest(kind, `the request announces ${count} and holds ${check.count}`);
  if (kind === "watch" && count !== 1) return invalidRequest("watch", `the request holds ${count} queries, not one`);
  if (kind === "read" && count > limits.queriesMax) {
    return new ProaError(
      "TOO_LARGE",
      `Cannot read: the request holds ${count} queries, the limit is ${limits.queriesMax}`,
    );
  }
  return null;
}

/** A client whose frame holds several requests sends them again one by one after these: the others are served. */
const invalidCodes: ReadonlySet<string> = new Set([
  "INVALID_REQUEST",
  "TOO_LARGE",
  "REQUEST_REUSED",
  "FORBIDDEN",
  "QUOTA_EXCEEDED",
]);

function statusOf(outcome: ServiceOutcome): RpcStatus {
  if (outcome.kind === "done") return "ok";
  const { applied, code } = outcome.error;
  if (applied !== "no") return "unknown";
  return invalidCodes.has(code) ? "invalid" : "notApplied";
}
