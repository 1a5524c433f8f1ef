/** The routes about the node and its cluster: status, health, leadership. */
import { z } from "zod";
import { invalidRequest, type ProaError } from "../../../lib/errors.ts";
import { transferLeadership } from "../../../service/cluster/leadership.ts";
import { unreadyReason } from "../../../service/cluster/readiness.ts";
import { spaceStatus } from "../../../service/cluster/status_json.ts";
import { otherEndpoints } from "../../../service/errors.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import type { Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

/** `GET /api/status`. Never waits. */
export const getStatus: Handler = ({ context, target }) => {
  parseQuery(target.query, []);
  return jsonResponse(context, { status: 200 }, spaceStatus(context));
};

/** `GET /livez`. */
export const getLive: Handler = ({ context }) => {
  // Tools that manage local processes have no credentials, but need to know which process responds.
  const headers = { "x-proa-pid": String(context.node.pid) };
  return jsonResponse(context, { status: 200, headers }, { ok: true });
};

/** `GET /readyz`: whether a linearizable request could be served now. */
export const getReady: Handler = ({ context }) => {
  const reason = unreadyReason(context);
  if (reason === null) return jsonResponse(context, { status: 200 }, { ok: true });
  const { node } = context;
  // A removed node never becomes ready again, so it lists the other nodes.
  const elsewhere = node.view(context.group).removed ? { elsewhere: otherEndpoints(node) } : {};
  const init = { status: 503, headers: { "retry-after": "1" } };
  return jsonResponse(context, init, { ok: false, reasons: [reason], ...elsewhere });
};

const action = "transfer leadership";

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
  return jsonResponse(context, { status: 200 }, await transferLeadership(exchange, to));
};

export function parseTransfer(bytes: Uint8Array): z.infer<typeof transferBody> {
  const value = bytes.length === 0 ? {} : jsonOfBody(bytes, { action: "transfer leadership", what: "the body" });
  if (value === undefined) throw badBody("it is not JSON");
  const parsed = transferBody.safeParse(value);
  if (parsed.success) return parsed.data;
  const issues = parsed.error.issues.map(({ path, message }) =>
    path.length === 0 ? message : `${path.join(".")}: ${message}`,
  );
  throw badBody(issues.join("; "));
}

function badBody(issue: string): ProaError {
  return invalidRequest(
    "transfer leadership",
    `the body is invalid: ${issue}`,
    'send {"to":2}, or {} for the most caught-up node',
  );
}
