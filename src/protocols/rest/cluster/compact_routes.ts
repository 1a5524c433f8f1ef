/** `POST /v1/compact`: discards old versions before the history settings would. */
import { z } from "zod";
import { invalidRequest } from "../../../lib/errors.ts";
import { compactHistory } from "../../../service/keys/compaction.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import type { Handler } from "../request/exchange.ts";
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
  return jsonResponse(context, { status: 200 }, await compactHistory(exchange, parsed.data.revision));
};
