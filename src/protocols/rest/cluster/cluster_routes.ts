/** The routes about the node and its cluster: status, health, leadership. */
import { z } from "zod";
import type { ServerResponse } from "../../../net/http/response.ts";
import { invalidRequest, ProaError } from "../../../lib/errors.ts";
import type { TransferOutcome } from "../../../node/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import { groupZero } from "../../../service/group.ts";
import { forwardToLeader } from "../../../service/routing/forwarding.ts";
import { nodeTimeoutMs } from "../../../service/limits.ts";
import { jsonOfBody } from "../request/body.ts";
import { remainingMs, told } from "../request/exchange.ts";
import type { Exchange, Handler } from "../request/exchange.ts";
import { hasLeft, otherEndpoints, otherLeaderError, transferError } from "../request/http_errors.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";
import { statusJson } from "./status_json.ts";

/** `GET /api/status`. Never waits. */
export const getStatus: Handler = ({ context, target }) => {
  parseQuery(target.query, []);
  return jsonResponse(context, { status: 200 }, statusJson(context.node.status(context.group)));
};

/** `GET /livez`. */
export const getLive: Handler = ({ context }) => {
  // Programs that manage local processes need to know which one answers, and are no users.
  const headers = { "x-proa-pid": String(context.node.status(groupZero).pid) };
  return jsonResponse(context, { status: 200, headers }, { ok: true });
};

/** `GET /readyz`: whether a linearizable request could be served now. */
export const getReady: Handler = ({ context }) => {
  const reasons = unreadyReasons(context);
  if (reasons.length === 0) return jsonResponse(context, { status: 200 }, { ok: true });
  const { node } = context;
  // A removed node never becomes ready again: it names the others.
  const elsewhere = node.view(context.group).removed ? { elsewhere: otherEndpoints(node) } : {};
  const answer = { status: 503, headers: { "retry-after": "1" } };
  return jsonResponse(context, answer, { ok: false, reasons, ...elsewhere });
};

function unreadyReasons({ node, group, gateway }: Exchange["context"]): string[] {
  const { ready, leader, removed } = node.view(group);
  if (gateway.isStopping) return ["this node is stopping"];
  if (removed) return [hasLeft];
  if (ready) return [];
  return [
    leader === null ? "no leader is known" : `the leader, node ${leader}, has not committed an entry of its term yet`,
  ];
}

const action = "transfer leadership";
const showLeader = "proa leader show";

/** The body of `POST /v1/leader/transfer`. */
export const transferBody = z.strictObject({ to: z.int().positive().optional() });

/** `POST /v1/leader/transfer`. Only the leader can do it, so other nodes forward the request. */
export const postTransfer: Handler = async (exchange) => {
  const { context, request, target, deadline } = exchange;
  parseQuery(target.query, []);
  const bytes = await context.bodies.receive(request, {
    action,
    what: "the body",
    bytesMax: context.limits.jsonBytesMax,
    deadline,
  });
  const to = parseTransfer(bytes).to ?? null;
  return told(exchange, { event: "transfer", to }, () => transferTo(exchange, to, bytes));
};

async function transferTo(exchange: Exchange, to: NodeId | null, bytes: Uint8Array): Promise<ServerResponse> {
  const { context } = exchange;
  const termBefore = context.node.view(context.group).term;
  const startedAt = context.clock.now();
  const outcome = await transferAndSee(exchange, to);
  if (outcome.kind === "notApplied" && outcome.reason === "notLeader") {
    const forwarded = await forwardToLeader(exchange, outcome.leader, {
      path: "/v1/leader/transfer",
      body: bytes,
      action,
    });
    if (forwarded !== null) return forwarded;
  }
  if (outcome.kind !== "transferred") throw transferError(outcome, context.node, to);
  if (to !== null && outcome.leader !== to) throw otherLeaderError(outcome.leader, to);
  return jsonResponse(
    context,
    { status: 200 },
    {
      from: context.node.id,
      to: outcome.leader,
      term_before: termBefore,
      term: outcome.term,
      elapsed_ms: Math.round(context.clock.now() - startedAt),
    },
  );
}

function parseTransfer(bytes: Uint8Array): z.infer<typeof transferBody> {
  const value = bytes.length === 0 ? {} : jsonOfBody(bytes, { action: "transfer leadership", what: "the body" });
  if (value === undefined) throw badBody("it is not JSON");
  const parsed = transferBody.safeParse(value);
  if (parsed.success) return parsed.data;
  const problems = parsed.error.issues.map(({ path, message }) =>
    path.length === 0 ? message : `${path.join(".")}: ${message}`,
  );
  throw badBody(problems.join("; "));
}

function badBody(problem: string): ProaError {
  return invalidRequest(
    "transfer leadership",
    `the body is invalid: ${problem}`,
    'send {"to":2}, or {} for the most caught-up node',
  );
}

/** Where a transfer took so long that there is no leader for now, the next election shows how it ended. */
async function transferAndSee(exchange: Exchange, to: NodeId | null): Promise<TransferOutcome> {
  const { node, group } = exchange.context;
  const { term } = node.view(group);
  const outcome = await transfer(exchange, to);
  if (outcome.kind !== "timedOut" || outcome.leader !== null) return outcome;
  const next = await nextLeader(exchange);
  if (next === null || next.leader === node.id || next.term === term)
    return { ...outcome, leader: next?.leader ?? null };
  return { kind: "transferred", ...next };
}

/** The next leader, as soon as it is known; null when the client's time ends first. */
function nextLeader(exchange: Exchange): Promise<{ readonly leader: NodeId; readonly term: number } | null> {
  const { clock, node, group } = exchange.context;
  return new Promise((resolve) => {
    const look = (): void => {
      const { leader, term } = node.view(group);
      if (leader !== null) end({ leader, term });
    };
    const stopListening = node.onChange(look);
    const cancel = clock.at(clock.now() + nodeTimeoutMs(remainingMs(exchange)), () => {
      end(null);
    });
    const end = (found: { readonly leader: NodeId; readonly term: number } | null): void => {
      stopListening();
      cancel();
      resolve(found);
    };
    look();
  });
}

function transfer(exchange: Exchange, to: NodeId | null): Promise<TransferOutcome> {
  const { clock, node, group } = exchange.context;
  const timeoutMs = remainingMs(exchange);
  return new Promise((resolve, reject) => {
    const cancel = clock.at(clock.now() + nodeTimeoutMs(timeoutMs), () => {
      reject(
        new ProaError("OUTCOME_UNKNOWN", `Cannot confirm the transfer: it was not done within ${timeoutMs} ms`, {
          hint: showLeader,
        }),
      );
    });
    node.transferLeader(group, to, (outcome) => {
      cancel();
      resolve(outcome);
    });
  });
}
