/** `POST /v1/txn`: comparisons, and one of two lists of operations in one revision (docs/reference/http.md). */
import { runTransaction } from "../../../service/keys/keys.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import type { Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";
import { idempotent } from "./once.ts";
import { txnOfJson, txnResultJson } from "./txn_json.ts";

export const postTxn: Handler = async (exchange) => {
  const { context, request, target, deadline } = exchange;
  parseQuery(target.query, []);
  const bytesMax = context.limits.batchBytesMax;
  const wanted = { action: "run the transaction", what: "the body", bytesMax, deadline };
  const txn = txnOfJson(jsonOfBody(await context.bodies.receive(request, wanted), wanted));
  return jsonResponse(context, { status: 200 }, txnResultJson(txn, await runTransaction(idempotent(exchange), txn)));
};
