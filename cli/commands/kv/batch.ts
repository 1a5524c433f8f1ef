/**
 * Implements `proa kv batch`: runs one operation per line, in order and many at a time, and prints a result for each.
 */
import { fstatSync } from "node:fs";
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { escapedField, FieldError } from "../../input/escaped_field.ts";
import { libraryClient } from "../../client/library.ts";
import { lineWords } from "../../input/line_words.ts";
import { readLines, type Line } from "../../input/line_reader.ts";
import { jsonLine, out, stdoutReader } from "../../output/output.ts";
import type { RequestOf } from "../index.ts";
import { deletedRangeOf, deletionBytesOf, warnOfLargeRevision } from "./large_revision.ts";
import { checkedDeletion } from "./range.ts";
import { repeatedName } from "../../input/json_positions.ts";
import { batchOperation, resultJson, type BatchResult } from "../../../src/client/keys/batch_operations.ts";
import type { Client } from "../../../src/client/client.ts";
import type { Operation } from "../../../src/client/operation.ts";
import { readJsonText } from "../../../src/lib/text/json.ts";
import { bytesOfJson, jsonBytes } from "../../../src/lib/text/key_text.ts";
import { runsOf } from "../../../src/client/rpc/runs.ts";
import { asProaError, invalidRequest, ProaError } from "../../../src/lib/errors.ts";

/** A parsed input line: an operation or an error. */
interface Item {
  readonly line: number;
  readonly operation: Operation<BatchResult>;
  /** The line as JSON. */
  readonly fields: unknown;
}

interface Outcome {
  readonly line: number;
  readonly result: BatchResult;
  readonly fields?: unknown;
  readonly isWrite?: boolean;
}

/** The line is not quoted, because it may be part of a secret. */
const unknownOperationText = "it does not begin with put, get or del";

export async function batch(request: RequestOf<"kv batch">, context: Context): Promise<void> {
  const tally = new Tally();
  const failure = await runLines(request, tally, context).catch((error: unknown) => {
    if (error instanceof ProaError) return tally.withProgress(error);
    throw error;
  });
  if (failure !== null) throw tally.withOutcome(failure);
}

/** Returns the failure of the lines, and throws that of the input. */
async function runLines(request: RequestOf<"kv batch">, tally: Tally, context: Context): Promise<ProaError | null> {
  const { file, stopOnError } = request;
  using client = libraryClient(context);
  const isStream = file === "-" && !fstatSync(0).isFile();
  const seen = { closedPipe: false, write: false };
  stdoutReader.onClosed = () => (seen.closedPipe = true);
  for await (const lines of readLines(file)) {
    for (const group of stopOnError ? lines.map((line) => [line]) : [lines]) {
      for await (const outcomes of run(client, group, request)) {
        out(outcomes.map((outcome) => outcomeText(outcome, context)).join(""));
        tally.add(outcomes);
        seen.write ||= outcomes.some(({ isWrite }) => isWrite === true);
        await warnOfLargeDeletes(outcomes, context);
        const failure = stopOnError ? tally.failure("and the remaining lines were skipped") : null;
        if (failure !== null) return failure;
      }
    }
    // A stream of reads may never end, so it ends with its reader, as a watch does.
    if (isStream && seen.closedPipe && !seen.write) break;
  }
  return tally.failure("the others were run");
}

/**
 * Yields the results of `lines` in order. Consecutive lines of one kind share a frame; later lines wait for that frame.
 */
async function* run(
  client: Client,
  lines: readonly Line[],
  request: RequestOf<"kv batch">,
): AsyncGenerator<readonly Outcome[], void, void> {
  let items: Item[] = [];
  for (const line of lines) {
    const parsed = parseLine(line, request);
    if (parsed === null) continue;
    if ("operation" in parsed) {
      items.push(parsed);
      continue;
    }
    yield* runItems(client, items);
    items = [];
    yield [parsed];
  }
  yield* runItems(client, items);
}

async function* runItems(client: Client, items: readonly Item[]): AsyncGenerator<readonly Outcome[], void, void> {
  for (const run of runsOf(items)) {
    yield await Promise.all(
      run.map(async ({ line, operation, fields }) => ({
        line,
        fields,
        isWrite: operation.kind === "write",
        result: await client.run(operation).catch(resultOfError),
      })),
    );
  }
}

async function warnOfLargeDeletes(outcomes: readonly Outcome[], context: Context): Promise<void> {
  for (const { result, fields } of outcomes) {
    if (!result.ok) continue;
    const { revision, deleted } = result.fields;
    if (typeof revision !== "number" || typeof deleted !== "number") continue;
    const range = deletedRangeOf(fields);
    if (range !== null) warnOfLargeRevision(await deletionBytesOf({ range, deleted, revision }, context), context);
  }
}

function resultOfError(error: unknown): BatchResult {
  return { ok: false, error: asProaError(error) };
}

/**
 * Null for an empty line or a comment. A line that begins with `{` is JSON; others have fields separated by tabs or
 * spaces.
 */
function parseLine({ number, text }: Line, request: RequestOf<"kv batch">): Item | Outcome | null {
  const first = /[^ \t]/.exec(text)?.[0];
  if (first === undefined || first === "#") return null;
  try {
    const fields = first === "{" ? checkedDeletion(jsonOf(text), "batch", request) : fieldsOf(text);
    return { line: number, operation: batchOperation(fields), fields };
  } catch (error) {
    return {
      line: number,
      result: resultOfError(error instanceof FieldError ? invalidLineError(error.message) : error),
    };
  }
}

function jsonOf(text: string): unknown {
  const parseResult = readJsonText(text);
  if (parseResult.ok) {
    const repeated = repeatedName(text, parseResult.value);
    if (repeated === null) return parseResult.value;
    throw invalidLineError(repeated.reason);
  }
  throw invalidLineError(parseResult.cause === "syntax" ? "it begins with { and is not JSON" : parseResult.reason);
}

/** Converts a tab-separated `put KEY VALUE`, `get KEY` or `del KEY` to the equivalent JSON object. */
function fieldsOf(text: string): unknown {
  if (!text.includes("\t")) return wordsOf(text);
  const [op = "", ...fields] = text.split("\t");
  const names = op === "put" ? ["key", "value"] : ["key"];
  if (!["put", "get", "del"].includes(op)) throw invalidLineError(unknownOperationText);
  // Spreadsheets pad all lines to the same number of fields.
  while (fields.length > names.length && fields.at(-1) === "") fields.pop();
  if (fields.length !== names.length) {
    throw invalidLineError(`${op} takes ${names.join(" and ")}, ${names.length} fields, not ${fields.length}`);
  }
  rejectCsvQuoting(fields);
  const record: Record<string, unknown> = { op };
  for (const [at, name] of names.entries()) {
    Object.assign(record, jsonBytes(name, escapedField(name, fields[at] ?? "")));
  }
  return record;
}

/** The same for space-separated fields, with quotes around fields that contain spaces. */
function wordsOf(text: string): unknown {
  const words = lineWords(text);
  const op = words.next();
  if (!["put", "get", "del"].includes(op)) throw invalidLineError(unknownOperationText);
  const key = jsonBytes("key", escapedField("key", words.next()));
  if (op !== "put" && words.isAtEnd) return { op, ...key };
  if (op !== "put" || words.isAtEnd)
    throw invalidLineError(`${op} takes ${op === "put" ? "a key and a value" : "one key"}: put quotes around spaces`);
  return { op, ...key, ...jsonBytes("value", escapedField("value", words.last())) };
}

/** Quotes are part of a field, unless a spreadsheet has enclosed the field in them. */
function rejectCsvQuoting([key = "", value = ""]: readonly string[]): void {
  const remedy = "use proa kv import for CSV; write a literal quote as \\x22";
  if (/^".*"$/s.test(key)) throw new FieldError(`the key ${key} has quotes around it: ${remedy}`);
  if (/^"(?:[^"]|"")*""(?:[^"]|"")*"$/.test(value) && value !== '""')
    throw new FieldError(`the value has CSV-style quoting: ${remedy}`);
}

function invalidLineError(reason: string): ProaError {
  return invalidRequest("read the line", reason, "see proa help kv batch");
}

function outcomeText({ line, result }: Outcome, context: Context): string {
  if (context.output.mode !== "table") return jsonLine({ line, ...resultJson(result) });
  if (!result.ok) return `error ${result.error.code} ${result.error.message}\n`;
  const { revision, deleted } = result.fields;
  const value = bytesOfJson("value", result.fields);
  if (value !== null) return `${escapeBytes(value)}\n`;
  return `ok rev=${String(revision)}${typeof deleted === "number" ? ` deleted=${deleted}` : ""}\n`;
}

/** Exit statuses, from the most severe to the least. */
const exitsBySeverity: readonly number[] = [1, 4, 3, 8, 2, 6, 5];

/** Counts what failed, and remembers the most serious failure. */
class Tally {
  failed = 0;
  private lines = 0;
  private lastLine = 0;
  private mayHaveEffect = false;
  private worst: { readonly line: number; readonly error: ProaError } | null = null;

  add(outcomes: readonly Outcome[]): void {
    for (const { line, result } of outcomes) {
      this.lines++;
      this.lastLine = line;
      this.mayHaveEffect ||= result.ok || result.error.applied !== "no";
      if (result.ok) continue;
      this.failed++;
      const { error } = result;
      if (this.worst === null || rank(error) < rank(this.worst.error)) this.worst = { line, error };
    }
  }

  /** The command's error: the most severe failure of any line, if there was one. */
  failure(rest: string): ProaError | null {
    if (this.worst === null) return null;
    const { line, error } = this.worst;
    const text = `Cannot run ${this.failed} of ${this.lines} lines, ${rest}; line ${line}: ${error.message}`;
    return error.with({ message: text });
  }

  /** An error that has ended the batch says how far the batch has come. */
  withProgress(error: ProaError): ProaError {
    if (this.lastLine === 0) return error;
    return error.with({ message: `${error.message}; the lines up to ${this.lastLine} were run` });
  }

  /** The error of one line, or of the input, must not deny the effect of the other lines. */
  withOutcome(error: ProaError): ProaError {
    return this.mayHaveEffect && error.applied === "no" ? error.with({ applied: "unknown" }) : error;
  }
}

function rank({ exit }: ProaError): number {
  const at = exitsBySeverity.indexOf(exit);
  return at === -1 ? 0 : at;
}
