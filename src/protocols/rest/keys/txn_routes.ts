/** `POST /v1/txn`: comparisons, and one of two lists of operations in one revision (docs/reference/http.md). */
import { assert } from "../../../lib/assert.ts";
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import { leaseError, writeTxn } from "../../../wire/mod.ts";
import type { Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";
import { submitCommand } from "./once.ts";
import { txnOfJson, txnResultJson } from "./txn_json.ts";

export const postTxn: Handler = async (exchange) => {
  const { context, request, target, deadline } = exchange;
  parseQuery(target.query, []);
  const bytesMax = context.limits.batchBytesMax;
  const wanted = { action: "run the transaction", what: "the body", bytesMax, deadline };
  const txn = txnOfJson(jsonOfBody(await context.bodies.receive(request, wanted), wanted));
  const writer = new ByteWriter();
  writeTxn(writer, txn);
  const commands = writer.peek();

  const result = await submitCommand(exchange, commands);
  const error = leaseError("run the transaction", result);
  if (error !== null) throw error;
  const { revision, body } = result;
  assert(body !== undefined, "result of a transaction without a body");
  return jsonResponse(context, { status: 200 }, txnResultJson(txn, { revision, body }));
};
