/** `POST /v1/txn`: comparisons, and one of two lists of operations in one revision (docs/reference/http.md). */
import { runTransaction } from "../../../service/keys/keys.ts";
import type { Handler } from "../request/exchange.ts";
import { parseQuery } from "../request/target.ts";
import { largeJsonResponse, receiveOperations } from "./large_json.ts";
import { idempotent } from "./idempotency.ts";
import { txnOfJson, txnResultJson } from "./txn_json.ts";

export const postTxn: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const txn = txnOfJson(await receiveOperations(exchange, "run the transaction"));
  return largeJsonResponse(exchange, await txnResultJson(txn, await runTransaction(idempotent(exchange), txn)));
};
