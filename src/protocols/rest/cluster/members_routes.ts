/** The routes about the members of the cluster. */
import { z } from "zod";
import type { ServerResponse } from "../../../net/http/response.ts";
import { invalidRequest, ProaError } from "../../../lib/errors.ts";
import { sleep } from "../../../lib/sleep.ts";
import type { MembershipOutcome, MembershipRequest } from "../../../node/mod.ts";
import type { Membership } from "../../../raft/mod.ts";
import { groupZero } from "../../../service/group.ts";
import { forwardToLeader } from "../../../service/routing/forwarding.ts";
import { nodeTimeoutMs } from "../../../service/limits.ts";
import { jsonOfBody } from "../request/body.ts";
import { remainingMs, told } from "../request/exchange.ts";
import type { Exchange, Handler } from "../request/exchange.ts";
import { hasLeft, otherEndpoints } from "../request/http_errors.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";
import { membershipError } from "../../../service/cluster/membership_errors.ts";
import { awaitSpacesAfter, awaitSpacesBefore } from "../../../service/cluster/spaces_in_way.ts";

const action = "change the members";
const id = z.int().positive().max(0xffff_ffff);
const address = z.string().regex(/^(\[[0-9A-Fa-f:.]+\]|[^:[\]\s,;]{1,253}):[0-9]{1,5}$/, "expected host:port");
const plan = z.boolean().optional();

/** The body of `POST /v1/members`. */
export const changeBody = z.union([
  z.strictObject({ add: z.strictObject({ id, replicate: address, service: address }), plan }),
  z.strictObject({ promote: id, plan }),
  z.strictObject({ remove: id, plan }),
  z.strictObject({ set: z.array(id).min(1).max(64), plan }),
]);

/** `GET /v1/members`: as this node knows them; a removed node refuses, because its view is outdated. Never waits. */
export const getMembers: Handler = ({ context, target }) => {
  parseQuery(target.query, []);
  const { members, servers, leader, removed } = context.node.status(groupZero);
  if (removed) {
    const hint = `ask ${otherEndpoints(context.node).join(",")}`;
    throw new ProaError("REMOVED", `Cannot show the members: ${hasLeft}`, { hint });
  }
  return jsonResponse(context, { status: 200 }, { leader, ...members, servers });
};

/** `POST /v1/members`. Answers once the change is committed, or with what it would be. Only the leader can do it, so other nodes forward the request. */
export const postMembers: Handler = async (exchange) => {
  const { context, request, target, deadline } = exchange;
  parseQuery(target.query, []);
  const bytesMax = context.limits.jsonBytesMax;
  const body = await context.bodies.receive(request, { action, what: "the body", bytesMax, deadline });
  const wish = parseChange(body);
  if (wish.plan) return changeMembers(exchange, wish, body);
  return told(exchange, { event: "members", change: wish.request }, () => changeMembers(exchange, wish, body));
};

async function changeMembers(exchange: Exchange, wish: Wish, body: Uint8Array): Promise<ServerResponse> {
  const { context } = exchange;
  await awaitSpacesBefore(exchange, wish.request);
  const outcome = await patientChange(exchange, wish);
  if (outcome.kind === "notApplied" && outcome.reason === "notLeader") {
    const forwarded = await forwardToLeader(exchange, outcome.leader, { path: "/v1/members", body, action });
    if (forwarded !== null) return forwarded;
  }
  if (outcome.kind !== "changed" && outcome.kind !== "planned") throw membershipError(outcome, context.node);
  const { before, after } = outcome;
  const gone = before.voters.filter((id) => ![...after.voters, ...after.learners].includes(id));
  if (outcome.kind === "changed") await awaitSpacesAfter(exchange, gone);
  return jsonResponse(
    context,
    { status: 200 },
    { changed: outcome.kind === "changed", before: shown(before), after: shown(after) },
  );
}

function shown({ voters, learners }: Membership): {
  readonly voters: readonly number[];
  readonly learners: readonly number[];
} {
  return { voters, learners };
}

interface Wish {
  readonly request: MembershipRequest;
  readonly plan: boolean;
}

function parseChange(bytes: Uint8Array): Wish {
  const parsed = changeBody.safeParse(jsonOfBody(bytes, { action, what: "the body" }));
  if (!parsed.success) throw badBody();
  const { data } = parsed;
  const plan = data.plan ?? false;
  if ("add" in data) return { plan, request: { kind: "add", server: data.add } };
  if ("promote" in data) return { plan, request: { kind: "promote", id: data.promote } };
  if ("remove" in data) return { plan, request: { kind: "remove", id: data.remove } };
  return { plan, request: { kind: "set", voters: [...new Set(data.set)] } };
}

function badBody(): ProaError {
  return invalidRequest(
    action,
    "the body is none of the changes that there are",
    'send one of {"add":{"id":4,"replicate":"host:4004","service":"host:5004"}}, {"promote":4}, {"remove":3}, {"set":[1,2,4]}, each with "plan":true to only see what it would do',
  );
}

/** How long a node that is needed and does not answer is waited for, and how often it is looked. Milliseconds. */
const silenceMs = 1000;
const lookMs = 100;

/** A node that is busy for a moment does not answer, like one that is gone: the difference shows soon. */
async function patientChange(exchange: Exchange, wish: Wish): Promise<MembershipOutcome> {
  const leftMs = remainingMs(exchange) - Math.min(silenceMs, remainingMs(exchange) / 2);
  for (;;) {
    const outcome = await change(exchange, wish);
    const isSilence = outcome.kind === "refused" && outcome.reason === "quorumLost";
    if (!isSilence || remainingMs(exchange) < leftMs) return outcome;
    await sleep(lookMs);
  }
}

function change(exchange: Exchange, { request, plan }: Wish): Promise<MembershipOutcome> {
  const { clock, node } = exchange.context;
  const timeoutMs = remainingMs(exchange);
  return new Promise((resolve, reject) => {
    const cancel = clock.at(clock.now() + nodeTimeoutMs(timeoutMs), () => {
      reject(
        new ProaError(
          "OUTCOME_UNKNOWN",
          `Cannot confirm the change of members: it was not done within ${timeoutMs} ms`,
          {
            hint: "it goes on: see proa cluster members",
          },
        ),
      );
    });
    node.changeMembership(groupZero, request, { plan }, (outcome) => {
      cancel();
      resolve(outcome);
    });
  });
}
