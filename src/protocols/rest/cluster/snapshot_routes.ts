/** `GET /v1/snapshot`: the whole store as one file, while the node goes on serving. */
import { ServerResponse } from "../../../net/http/response.ts";
import { openSnapshot } from "../../../service/cluster/snapshots.ts";
import type { Handler } from "../request/exchange.ts";
import { streamed, viewHeaders } from "../request/responses.ts";
import { choiceParameter, parseQuery } from "../request/target.ts";

export const getSnapshot: Handler = async (exchange) => {
  const { context, request, target } = exchange;
  const query = parseQuery(target.query, ["consistency"]);
  const consistency = choiceParameter(query, "consistency", ["linearizable", "stale"]) ?? "linearizable";

  const isHead = request.method === "HEAD";
  const snapshot = await openSnapshot(exchange, consistency);
  const headers = {
    ...viewHeaders(context),
    "content-type": "application/octet-stream",
    "content-disposition": `attachment; filename="${snapshot.fileName}"`,
    "cache-control": "no-store",
    ...streamed,
  };
  if (isHead) snapshot.close();
  return new ServerResponse(isHead ? null : snapshot.stream(), { status: 200, headers });
};
