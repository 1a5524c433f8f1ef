/** `/v1/faults`: orders to break the links of this node. Only a node that was started with `--allow-faults` has the route. */
import { ProaError } from "../../../lib/errors.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import { deny } from "../../../service/call.ts";
import { type Exchange, forRoot, type Handler, type Route } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

/** What takes the orders. */
export interface FaultOrders {
  /** Whether `text` is the secret that orders need. */
  isSecret(text: string): boolean;
  /** Reads anew what is to be broken. Throws a {@link ProaError} when that cannot be read, and changes nothing then. */
  reload(): void;
  /** What is broken now, as JSON. */
  list(): readonly object[];
}

export const faultsPath = "/v1/faults";

export function faultRoute(orders: FaultOrders): Route {
  const answer = (exchange: Exchange): ServerResponse => {
    return jsonResponse(exchange.context, { status: 200 }, { links: orders.list() });
  };
  const getFaults: Handler = (exchange) => {
    check(exchange, orders);
    return answer(exchange);
  };
  const postFaults: Handler = (exchange) => {
    check(exchange, orders);
    orders.reload();
    return answer(exchange);
  };
  return {
    path: faultsPath,
    matches: (path) => path === faultsPath,
    methods: { GET: forRoot(getFaults), POST: forRoot(postFaults) },
  };
}

function check(exchange: Exchange, orders: FaultOrders): void {
  const { request, target } = exchange;
  parseQuery(target.query, []);
  if (orders.isSecret(request.headers.get("x-proa-secret") ?? "")) return;
  throw deny(
    exchange,
    new ProaError("FORBIDDEN", "Cannot inject faults: X-Proa-Secret is missing or wrong", {
      hint: "send the contents of the file named secret in the --allow-faults directory",
    }),
  );
}
