/** The routes about the members of the cluster. */
import { z } from "zod";
import { invalidRequest, ProaError } from "../../../lib/errors.ts";
import { authorize } from "../../../service/call.ts";
import { addressPattern, changeMembers, type MemberChange } from "../../../service/cluster/members.ts";
import { removedReason, otherEndpoints } from "../../../service/errors.ts";
import { groupZero } from "../../../service/group.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import { ownSpaceVoters } from "../../../service/spaces/space_voters.ts";
import type { Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { choiceParameter, parseQuery } from "../request/target.ts";

const action = "change the members";
const id = z.int().positive().max(0xffff_ffff);
const address = z.string().regex(addressPattern, "expected host:port");
const plan = z.boolean().optional();

/** The body of `POST /v1/members`. */
export const changeBody = z.union([
  z.strictObject({ add: z.strictObject({ id, replicate: address, service: address }), plan }),
  z.strictObject({ promote: id, plan }),
  z.strictObject({ remove: id, plan }),
  z.strictObject({ set: z.array(id).min(1).max(64), plan }),
]);

/** `GET /v1/members`: as this node knows them; a removed node refuses, because its view is outdated. */
export const getMembers: Handler = async (exchange) => {
  const { context, target } = exchange;
  const withSpaces = choiceParameter(parseQuery(target.query, ["spaces"]), "spaces", ["led"]) === "led";
  if (withSpaces) await authorize(exchange, "root");
  const { members, servers, leader, removed } = context.node.status(groupZero);
  if (removed) {
    const hint = `ask ${otherEndpoints(context.node).join(",")}`;
    throw new ProaError("REMOVED", `Cannot show the members: ${removedReason}`, { hint });
  }
  const ledSpaces = withSpaces ? [...(await ownSpaceVoters(context.node))] : undefined;
  const spaces = ledSpaces?.map(([group, voters]) => ({ id: group, voters }));
  return jsonResponse(context, { status: 200 }, { leader, ...members, servers, spaces });
};

/**
 * `POST /v1/members`. Responds once the change is committed, or with the planned change in a dry run. Other nodes
 * forward the request to the leader.
 */
export const postMembers: Handler = async (exchange) => {
  const { context, request, target, deadline } = exchange;
  parseQuery(target.query, []);
  const bytesMax = context.limits.jsonBytesMax;
  const body = await context.bodies.receive(request, { action, what: "the body", bytesMax, deadline });
  return jsonResponse(context, { status: 200 }, await changeMembers(exchange, parseChange(body)));
};

export function parseChange(bytes: Uint8Array): MemberChange {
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
    "the body is not a valid membership change",
    'send one of {"add":{"id":4,"replicate":"host:4004","service":"host:5004"}}, {"promote":4}, ' +
      '{"remove":3}, {"set":[1,2,4]}, and add "plan":true for a dry run',
  );
}
