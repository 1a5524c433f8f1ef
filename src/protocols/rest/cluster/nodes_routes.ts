/** `GET /v1/nodes`: the status of all nodes, for clients that can reach only one port. */
import type { Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

export const getNodes: Handler = async ({ context, target }) => {
  parseQuery(target.query, []);
  const { node, surveys, space: name, group: id } = context;
  const headers = { "cache-control": "no-store" };
  return jsonResponse(
    context,
    { status: 200, headers },
    { asked: node.id, nodes: await surveys.of({ name, id }).look() },
  );
};
