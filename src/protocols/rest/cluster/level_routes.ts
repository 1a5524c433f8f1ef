/**
 * How a cluster agrees on a level, from which on the log may hold what older builds cannot read: once every member says that
 * it has reached it, and never before somebody uses what needs it, so that nodes can go back to the older build until then.
 */
import { z } from "zod";
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { invalidRequest, ProaError } from "../../../lib/errors.ts";
import { isRecord } from "../../../lib/json.ts";
import { decodeError, levelKnown, readResult, writeLevel } from "../../../wire/mod.ts";
import { groupZero } from "../../../service/group.ts";
import { forwardToLeader } from "../../../service/routing/forwarding.ts";
import { jsonOfBody } from "../request/body.ts";
import { type Exchange, type Handler, submitHere, told } from "../request/exchange.ts";
import { refusalError } from "../request/http_errors.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";
import { type MemberStatus, statusOfMembers } from "../../../service/cluster/member_statuses.ts";

const action = "agree on a level";

/** The body of `POST /v1/level`. */
export const levelBody = z.strictObject({ level: z.int().positive() });

/** `POST /v1/level`: what {@link agreeOnLevel} does. */
export const postLevel: Handler = async (exchange) => {
  const { context, request, target, deadline } = exchange;
  parseQuery(target.query, []);
  const bytesMax = context.limits.jsonBytesMax;
  const body = await context.bodies.receive(request, { action, what: "the body", bytesMax, deadline });
  const parsed = levelBody.safeParse(jsonOfBody(body, { action, what: "the body" }));
  if (!parsed.success) throw invalidRequest(action, "the body does not name one", 'send {"level":1}');
  const { level } = parsed.data;
  await agreeOnLevel(exchange, level);
  return jsonResponse(context, { status: 200 }, { agreed: Math.max(level, context.node.view(groupZero).level) });
};

/**
 * Makes sure that `level` is agreed on: afterwards what needs it may be written to the log. To be called with the first request
 * that needs it, on any node. Throws UPGRADE_NEEDED where a member does not know that level, or does not answer.
 */
export async function agreeOnLevel(exchange: Exchange, level: number): Promise<void> {
  const { node } = exchange.context;
  if (node.view(groupZero).level >= level) return;
  if (level > levelKnown) throw invalidRequest(action, `this build knows only level ${levelKnown}`);
  const { leader, role } = node.view(groupZero);
  if (role !== "leader") {
    const body = new TextEncoder().encode(JSON.stringify({ level }));
    const answer = await forwardToLeader(exchange, leader, { path: "/v1/level", body, action });
    if (answer === null)
      throw refusalError("write", { reason: leader === null ? "noLeader" : "notLeader", leader }, node);
    if (answer.status === 200) return;
    if (answer.status < 409) await refuseOldMembers(exchange, level); // an older leader does not know what it was asked
    throw decodeError(answer.body instanceof Uint8Array ? answer.body : new Uint8Array(0));
  }
  await refuseOldMembers(exchange, level);
  const writer = new ByteWriter(16);
  writeLevel(writer, level);
  await told(exchange, { event: "level", level }, () => submitHere(exchange, writer.peek(), readResult));
}

async function refuseOldMembers(exchange: Exchange, level: number): Promise<void> {
  const lacking = (await statusOfMembers(exchange)).filter(({ status }) => {
    const levels = status?.["level"];
    return !isRecord(levels) || Number(levels["known"]) < level;
  });
  if (lacking.length === 0) return;
  const old = lacking.filter(({ status }) => status !== null);
  const why =
    old.length > 0
      ? `${namesOf(old)} an older build, which could not read the log from then on`
      : `node ${lacking.map(({ id }) => id).join(", ")} does not answer, and may run an older build`;
  throw new ProaError("UPGRADE_NEEDED", `Cannot go on: ${why}`, {
    hint: "start all members with this build first, or remove those that are gone: proa cluster status",
    passing: old.length === 0,
  });
}

function namesOf(old: readonly MemberStatus[]): string {
  const names = old.map(({ id, status }) => `${id} (${String(status?.["version"])})`).join(", ");
  return old.length === 1 ? `node ${names} runs` : `nodes ${names} run`;
}
