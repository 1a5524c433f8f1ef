/** Batches, which run many operations in order with a result for each, and transactions. */
import { batchOperation, type BatchResult, resultJson } from "../../../client/keys/batch_operations.ts";
import type { Operation } from "../../../client/operation.ts";
import { runsOf } from "../../../client/rpc/runs.ts";
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { invalidRequestTo, ProaError } from "../../../lib/errors.ts";
import { isRecord } from "../../../lib/json.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import { submit } from "../../../service/call.ts";
import { getInPieces } from "../../../service/keys/many_gets.ts";
import { mapInSlices, spend, weightOf } from "../../../service/slices.ts";
import type { Exchange } from "../request/exchange.ts";
import { jsonPartsResponse, largeJsonResponse, warnAbout } from "../request/responses.ts";
import { txnOfJson, txnResultJson } from "./txn_json.ts";
import { runTransaction } from "../../../service/keys/keys.ts";
import { idempotent } from "./idempotency.ts";
import { routeHandlers } from "../request/handlers.ts";

const invalid = invalidRequestTo(
  "run the batch",
  'send {"ops":[{"op":"put","key":"a","value":"1"},{"op":"get","key":"a"},{"op":"del","key":"a"}]}',
);

export const batchHandlers = routeHandlers({
  "POST /v1/batch": (exchange, { body }) => runBatch(exchange, body),
  async "POST /v1/txn"(exchange, { body }) {
    const txn = txnOfJson(body);
    return largeJsonResponse(exchange, txnResultJson(txn, await runTransaction(idempotent(exchange), txn)));
  },
});

async function runBatch(exchange: Exchange, json: unknown): Promise<ServerResponse> {
  const { limits } = exchange.context;
  const operations = await operationsOf(json, exchange);
  const response: BatchResponse = { results: [], bytesLeft: limits.batchResponseBytesMax };
  for (const run of runsOf(operations)) await runOne(exchange, run, response);
  const parts = [Buffer.from('{"results":['), ...response.results, Buffer.from("]}\n")];
  return jsonPartsResponse(
    exchange,
    parts.values(),
    parts.reduce((sum, { length }) => sum + length, 0),
  );
}

interface BatchResponse {
  /** The JSON text of each result, with the comma before it. */
  readonly results: Uint8Array[];
  /** Negative once a read has exceeded the limit. Later reads fail without running; writes still run. */
  bytesLeft: number;
}

interface Item {
  readonly operation: Operation<BatchResult>;
}

/** Parses all operations before any runs, so that an invalid request has no effect. */
async function operationsOf(value: unknown, exchange: Exchange): Promise<readonly Item[]> {
  const [operationsMax, warn] = [exchange.context.limits.queriesMax, warnAbout(exchange)];
  const operations = isRecord(value) ? value["ops"] : undefined;
  if (!isRecord(value) || !Array.isArray(operations) || Object.keys(value).length !== 1) {
    throw invalid('the body is not {"ops":[…]}');
  }
  if (operations.length === 0) throw invalid("it holds no operation");
  if (operations.length > operationsMax) {
    const reason = `it holds ${operations.length} operations, the limit is ${operationsMax}`;
    throw new ProaError("TOO_LARGE", `Cannot run the batch: ${reason}`, { hint: "send several batches" });
  }
  return mapInSlices([...(operations as unknown[]).entries()], ([at, operation]) => {
    try {
      return { operation: batchOperation(operation, warn) };
    } catch (error) {
      if (!(error instanceof ProaError)) throw error;
      throw error.with({ message: `${error.message} (operation ${at + 1} of the batch; nothing was run)` });
    }
  });
}

async function runOne(exchange: Exchange, run: readonly Item[], response: BatchResponse): Promise<void> {
  const kind = run[0]?.operation.kind ?? "read";
  const end = response.results.length + run.length;
  const writer = new ByteWriter();
  for (const { operation } of run) operation.encode(writer);
  const charge = (text: string): string => {
    if (kind === "write" || (response.bytesLeft -= Buffer.byteLength(text)) >= 0) return text;
    const reason = `the response to the batch exceeds ${exchange.context.limits.batchResponseBytesMax} bytes`;
    throw new ProaError("TOO_LARGE", `Cannot get: ${reason}`, { hint: "read the remaining keys in another batch" });
  };
  const add = (text: string): void => {
    const part = Buffer.from(response.results.length > 0 ? `,${text}` : text);
    response.results.push(part);
    exchange.memory.add(part.length);
  };
  try {
    charge("");
    const batch = { kind, consistency: "linearizable", count: run.length, body: writer.peek() } as const;
    const pieces =
      kind === "read" ? getInPieces(exchange, batch) : [await submit(exchange, batch, (all) => all.copy())];
    const operations = run.values();
    for await (const reader of pieces) {
      for (let next; reader.remaining > 0 && (next = operations.next()).done !== true;) {
        const text = charge(JSON.stringify(resultJson(next.value.operation.decode(reader))));
        add(text);
        await spend(1 + weightOf(text));
      }
    }
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    while (response.results.length < end) add(JSON.stringify(resultJson({ ok: false, error })));
  }
}
