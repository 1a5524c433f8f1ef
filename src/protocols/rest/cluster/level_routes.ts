/** `POST /v1/level`: raises the feature level of the cluster. */
import { z } from "zod";
import { invalidRequest } from "../../../lib/errors.ts";
import { agreeOnLevel } from "../../../service/cluster/level.ts";
import { groupZero } from "../../../service/group.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import type { Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

const action = "set the feature level";

/** The body of `POST /v1/level`. */
export const levelBody = z.strictObject({ level: z.int().positive() });

/** `POST /v1/level`: calls {@link agreeOnLevel}. */
export const postLevel: Handler = async (exchange) => {
  const { context, request, target, deadline } = exchange;
  parseQuery(target.query, []);
  const bytesMax = context.limits.jsonBytesMax;
  const body = await context.bodies.receive(request, { action, what: "the body", bytesMax, deadline });
  const parsed = levelBody.safeParse(jsonOfBody(body, { action, what: "the body" }));
  if (!parsed.success) throw invalidRequest(action, "the body has no level", 'send {"level":1}');
  const { level } = parsed.data;
  await agreeOnLevel(exchange, level);
  return jsonResponse(context, { status: 200 }, { agreed: Math.max(level, context.node.view(groupZero).level) });
};
