/** `GET /v1/nodes`: the status of all nodes, for clients that can reach only one port. */
import { reauthorize } from "../../../service/call.ts";
import type { Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

export const getNodes: Handler = async (exchange) => {
  const { context, target } = exchange;
  parseQuery(target.query, []);
  const { node, surveys, space: name, group: id } = context;
  const nodes = await surveys.of({ name, id }).collect();
  await reauthorize(exchange);
  return jsonResponse(context, { status: 200, headers: { "cache-control": "no-store" } }, { asked: node.id, nodes });
};
