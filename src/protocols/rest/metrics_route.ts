/** `GET /metrics`: the node's metrics for Prometheus. Needs neither a leader nor a response from another node. */
import { scrapeMetrics } from "../../service/metrics/scrape.ts";
import type { Handler } from "./request/exchange.ts";
import { bytesResponse } from "./request/responses.ts";
import { parseQuery } from "./request/target.ts";

const utf8 = new TextEncoder();

export const getMetrics: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const { contentType, text } = await scrapeMetrics(exchange, exchange.request.headers.get("accept"));
  const headers = { "content-type": contentType, "cache-control": "no-store" };
  return bytesResponse(exchange.context, { status: 200, headers }, utf8.encode(text));
};
