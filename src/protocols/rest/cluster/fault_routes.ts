/**
 * `/v1/faults`: injects faults into this node's links. Only a node that was started with `--allow-faults` has the
 * route.
 */
import { ProaError } from "../../../lib/errors.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import { deny } from "../../../service/call.ts";
import { type Exchange, forRoot, type Handler, probe, type Route } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

/** Controls fault injection. */
export interface FaultControl {
  /** Whether `text` is the secret that fault injection requires. */
  isSecret(text: string): boolean;
  /** Reloads the fault rules. Throws a {@link ProaError}, and changes nothing, if they cannot be read. */
  reload(): void;
  /** The active faults, as JSON. */
  list(): readonly object[];
}

export const faultsPath = "/v1/faults";

export function faultRoute(control: FaultControl): Route {
  const respond = (exchange: Exchange): ServerResponse => {
    return jsonResponse(exchange.context, { status: 200 }, { links: control.list() });
  };
  const getFaults: Handler = (exchange) => {
    check(exchange, control);
    return respond(exchange);
  };
  const postFaults: Handler = (exchange) => {
    check(exchange, control);
    control.reload();
    return respond(exchange);
  };
  return {
    path: faultsPath,
    matches: (path) => path === faultsPath,
    // A fault may be what keeps the node from catching up. The secret protects the route meanwhile.
    methods: { GET: probe(forRoot(getFaults)), POST: probe(forRoot(postFaults)) },
  };
}

function check(exchange: Exchange, control: FaultControl): void {
  const { request, target } = exchange;
  parseQuery(target.query, []);
  if (control.isSecret(request.headers.get("x-proa-secret") ?? "")) return;
  throw deny(
    exchange,
    new ProaError("FORBIDDEN", "Cannot inject faults: X-Proa-Secret is missing or wrong", {
      hint: "send the contents of the file named secret in the --allow-faults directory",
    }),
  );
}
