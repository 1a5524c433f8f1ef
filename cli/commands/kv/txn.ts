/** Implements `proa kv txn`: reads a transaction as JSON or as lines, runs it, and prints the outcome. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { escapedField, FieldError } from "../../input/escaped_field.ts";
import { lineWords, type LineWords } from "../../input/line_words.ts";
import { readText } from "../../input/text_file.ts";
import type { RequestOf } from "../index.ts";
import { deletedRangeOf, deletionBytesOf, eventBytesOf, warnOfLargeRevision } from "./large_revision.ts";
import { checkedDeletion } from "./range.ts";
import { repeatedName } from "../../input/json_positions.ts";
import { isRecord, readJsonText } from "../../../src/lib/text/json.ts";
import { bytesOfJson, jsonBytes } from "../../../src/lib/text/key_text.ts";
import { callKeyRoute } from "../../../src/client/http/kv_requests.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { successor } from "../../../src/lib/bytes/key_order.ts";
import type { Json } from "../../../src/api/types.ts";

/** The largest request body that a node accepts. */
const bodyBytesMax = 6 * 1024 * 1024;

type Fields = Readonly<Record<string, unknown>>;

export async function txn(request: RequestOf<"kv txn">, context: Context): Promise<void> {
  const { file, must, requestId } = request;
  const text = readText(file, { what: "the transaction", bytesMax: bodyBytesMax });
  const given = text.trimStart().startsWith("{") ? jsonOf(text) : txnOfLines(text);
  const body = withCheckedDeletions(given, request) as Json<"txn">; // the node checks it
  const outcome = await callKeyRoute(clientOf(context), "POST /v1/txn", { body, requestId }, "run the transaction");
  context.output.result(outcome, () => outcomeText(outcome));
  const { revision } = outcome;
  const operations = (outcome.succeeded ? body.then : body.else) ?? [];
  warnOfLargeRevision(await writtenBytesOf(operations, outcome, context), context);
  if (outcome.succeeded) return;
  if (operations.length === 0)
    throw new ProaError("PRECONDITION_FAILED", "A comparison failed, so the transaction changed nothing", {
      hint: "to treat this as success, add an else branch, such as: else get KEY",
      revision,
    });
  if (!must) return;
  throw new ProaError("PRECONDITION_FAILED", "A comparison failed, so the transaction ran its else branch", {
    applied: "yes",
    hint: "omit --must to treat this as success",
    revision,
  });
}

function withCheckedDeletions(body: unknown, request: RequestOf<"kv txn">): unknown {
  if (!isRecord(body)) return body;
  const checked = (branch: unknown): unknown =>
    Array.isArray(branch) ? branch.map((operation) => checkedDeletion(operation, "txn", request)) : branch;
  return { ...body, then: checked(body["then"]), else: checked(body["else"]) };
}

/** The size of the watch events of the `operations` that ran. */
async function writtenBytesOf(
  operations: readonly unknown[],
  { revision, results }: Json<"txnResult">,
  context: Context,
): Promise<number> {
  let bytes = 0;
  for (const [at, result] of results.entries()) {
    const operation = operations[at];
    if (!isRecord(operation)) continue;
    const key = bytesOfJson("key", operation) ?? new Uint8Array();
    if (result.op === "put") bytes += eventBytesOf(key, bytesOfJson("value", operation)?.length ?? 0);
    if (result.op !== "del") continue;
    const range = deletedRangeOf(operation) ?? { start: key, end: successor(key) };
    bytes += await deletionBytesOf({ range, deleted: result.deleted, revision }, context);
  }
  return bytes;
}

function jsonOf(text: string): unknown {
  const parsed = readJsonText(text);
  if (parsed.ok) {
    const repeated = repeatedName(text, parsed.value);
    if (repeated === null) return parsed.value;
    throw usage(repeated.reason);
  }
  throw usage(parsed.cause === "syntax" ? `it begins with {, and ${parsed.reason}` : parsed.reason);
}

/**
 * `if TARGET KEY RELATION OPERAND`, `if exists KEY`, `if missing KEY`; the same of all keys with a prefix: `if every TARGET PREFIX …`,
 * `if any PREFIX`, `if none PREFIX`; and `then` or `else` with an operation.
 */
export function txnOfLines(text: string): Fields {
  const lists = { compare: new Array<Fields>(), then: new Array<Fields>(), else: new Array<Fields>() };
  for (const [at, line] of text.split("\n").entries()) {
    if (line.trim() === "" || line.trimStart().startsWith("#")) continue;
    try {
      const words = lineWords(line);
      const first = words.next().toLowerCase();
      if (first === "if") lists.compare.push(comparisonOf(words));
      else if (first === "then" || first === "else") lists[first].push(operationOf(words));
      else throw new FieldError(`it does not begin with if, then or else${etcdSyntaxHint(line)}`);
    } catch (error) {
      if (!(error instanceof FieldError)) throw error;
      throw usage(`line ${at + 1}: ${error.message}`);
    }
  }
  return lists;
}

const targets = ["value", "version", "create_revision", "mod_revision", "lease"];
const relations = ["=", "!=", "<", ">"];

/** The proa equivalent of `line`, if it is a comparison in etcdctl's syntax. */
function etcdSyntaxHint(line: string): string {
  const [, name = "", key = "", relation = "", operand = ""] =
    /^\s*(\w+)\("(.*)"\)\s*([=<>!]+)\s*"?(.*?)"?\s*$/.exec(line) ?? [];
  const target = targets.find((known) => name !== "" && known.startsWith(name));
  return target === undefined
    ? ""
    : `: write if ${target} ${key} ${relation} ${target === "value" ? "VALUE" : /^\d+$/.test(operand) ? operand : "NUMBER"}`;
}

function comparisonOf(words: LineWords): Fields {
  const first = words.next();
  if (first === "any" || first === "none") {
    const prefix = words.isAtEnd ? null : words.next();
    if (prefix === null) throw new FieldError(`${first} needs a prefix`);
    if (!words.isAtEnd) throw new FieldError(`expected only a prefix after ${first}; quote a prefix that has spaces`);
    return { ...bytesField("prefix", prefix), exists: first === "any" };
  }
  const isEvery = first === "every";
  const target = isEvery ? words.next() : first;
  const key = words.next();
  if (isEvery) {
    if (!targets.includes(target)) throw new FieldError("expected: if every TARGET PREFIX RELATION OPERAND");
    return { ...bytesField("prefix", key), ...relationOf(target, words) };
  }
  if (key === "") throw new FieldError("a comparison is: if TARGET KEY RELATION OPERAND");
  if (target === "exists" || target === "missing") {
    if (!words.isAtEnd) throw new FieldError(`expected only a key after ${target}; quote a key that has spaces`);
    return { ...bytesField("key", key), exists: target === "exists" };
  }
  if (!targets.includes(target))
    throw new FieldError(`the word after if is not exists, missing, ${targets.join(", ")}, every, any, none`);
  return { ...bytesField("key", key), ...relationOf(target, words) };
}

function relationOf(target: string, words: LineWords): Fields {
  const relation = words.next();
  const is = relation === "==" ? "=" : relation;
  // Without a relation, this word is the value.
  const shown = /^[=<>!~]+$/.test(relation) ? `"${relation}"` : "the word after the key";
  if (!relations.includes(is)) throw new FieldError(`${shown} is not ${relations.join(" or ")}`);
  const operand = words.last();
  if (target === "value") return { target, is, ...bytesField("value", operand) };
  return { target, is, number: numberOf(operand, `${target} must be compared with an integer`) };
}

function operationOf(words: LineWords): Fields {
  const op = words.next();
  if (op === "del-prefix" && words.isAtEnd) throw new FieldError("del-prefix needs a prefix");
  const isLeased = op === "put-lease";
  const lease = isLeased ? words.next() : "";
  const key = words.next();
  if (isLeased || (op === "put" && key !== "")) {
    const leaseUsage = "expected put-lease ID KEY VALUE, with a numeric id";
    if (isLeased && key === "") throw new FieldError(leaseUsage);
    const leaseField = isLeased ? { lease: numberOf(lease, leaseUsage) } : {};
    return { op: "put", ...leaseField, ...bytesField("key", key), ...bytesField("value", words.last()) };
  }
  if ((op === "get" || op === "del") && key !== "" && words.isAtEnd) return { op, ...bytesField("key", key) };
  if ((op === "range" || op === "del-prefix") && words.isAtEnd)
    return { op: op === "range" ? op : "del", ...bytesField("prefix", key) };
  throw new FieldError(
    "an operation is: put KEY VALUE, put-lease ID KEY VALUE, get KEY, del KEY, del-prefix PREFIX, or range PREFIX",
  );
}

function numberOf(text: string, errorMessage: string): number {
  if (/^\d{1,16}$/.test(text)) return Number(text);
  throw new FieldError(errorMessage);
}

function bytesField(name: string, text: string): Fields {
  return jsonBytes(name, escapedField(name, text));
}

function outcomeText({ succeeded, revision, results }: Json<"txnResult">): string {
  const head = `${succeeded ? "then" : "else"} rev=${revision}\n`;
  return head + results.map(resultText).join("");
}

function resultText(result: Json<"txnResult">["results"][number]): string {
  const valueOf = (fields: Fields): string => escapeBytes(bytesOfJson("value", fields) ?? new Uint8Array());
  switch (result.op) {
    case "put":
      return "put\n";
    case "del":
      return `del\t${result.deleted}\n`;
    case "get":
      return result.found ? `get\t${valueOf(result)}\n` : "get\n";
    case "range": {
      const { kvs, more } = result;
      const lines = kvs.map((kv) => `\t${escapeBytes(bytesOfJson("key", kv) ?? new Uint8Array())}\t${valueOf(kv)}\n`);
      return `range\t${kvs.length}${more ? "+" : ""}\n${lines.join("")}`;
    }
    case "omitted":
      return "omitted: the response exceeds the size limit\n";
  }
}

function usage(reason: string): ProaError {
  return new ProaError("USAGE", `Cannot read the transaction: ${reason}`, { hint: "see proa help kv txn" });
}
