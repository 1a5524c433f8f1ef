/** `POST /v1/compact`: forgets old versions before the settings of the history do. Nobody but the leader can tell whether a revision exists yet. */
import { z } from "zod";
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { invalidRequest, ProaError } from "../../../lib/errors.ts";
import { readHistoryAnswer, readResult, writeCompact, writeHistory } from "../../../wire/mod.ts";
import { forwardToLeader } from "../../../service/routing/forwarding.ts";
import { jsonOfBody } from "../request/body.ts";
import { type Exchange, type Handler, submit, submitHere } from "../request/exchange.ts";
import { refusalError } from "../request/http_errors.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

const action = "compact";

/** The body of `POST /v1/compact`. */
export const compactBody = z.strictObject({ revision: z.int().positive() });

export const postCompact: Handler = async (exchange) => {
  const { context, request, target, deadline } = exchange;
  parseQuery(target.query, []);
  const bytesMax = context.limits.jsonBytesMax;
  const body = await context.bodies.receive(request, { action, what: "the body", bytesMax, deadline });
  const parsed = compactBody.safeParse(jsonOfBody(body, { action, what: "the body" }));
  if (!parsed.success) throw invalidRequest(action, "the body does not name a revision", 'send {"revision":42}');
  const { leader, role } = context.node.view(context.group);
  if (role !== "leader") {
    const forwarded = await forwardToLeader(exchange, leader, { path: "/v1/compact", body, action });
    if (forwarded !== null) return forwarded;
    throw refusalError("write", { reason: leader === null ? "noLeader" : "notLeader", leader }, context.node);
  }
  const revision = await compact(exchange, parsed.data.revision);
  return jsonResponse(context, { status: 200 }, { revision, compacted_revision: parsed.data.revision });
};

/** Returns the revision of the store. Throws FUTURE_REVISION, and COMPACTED where that was done before. */
async function compact(exchange: Exchange, wanted: number): Promise<number> {
  const { revision, compactedRevision } = await bounds(exchange);
  if (wanted > revision)
    throw new ProaError(
      "FUTURE_REVISION",
      `Cannot compact at revision ${wanted}: the store is at revision ${revision}`,
    );
  if (wanted <= compactedRevision)
    throw new ProaError("COMPACTED", `Cannot compact at revision ${wanted}: that was done before`, {
      revision: compactedRevision,
    });
  const writer = new ByteWriter(16);
  writeCompact(writer, wanted);
  await submitHere(exchange, writer.peek(), readResult);
  return revision;
}

/** As this node has them, which leads: what it has acknowledged it has applied. */
async function bounds(exchange: Exchange): Promise<{ readonly revision: number; readonly compactedRevision: number }> {
  const writer = new ByteWriter(32);
  writeHistory(writer, { key: Uint8Array.of(0), below: null, limit: 1 });
  return submit(exchange, { kind: "read", consistency: "stale", count: 1, body: writer.peek() }, (answer) => {
    const { revision, compactedRevision } = readHistoryAnswer(answer);
    return { revision, compactedRevision };
  });
}
