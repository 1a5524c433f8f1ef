/** Implements `proa kv watch`: prints each event or passes it to a command, and records where to resume. */
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { rejectEmptyPrefix, rejectUnseparatedPrefix } from "../../input/prefix_checks.ts";
import { noteCommand } from "../../client/suggested_commands.ts";
import { longRunningClient } from "../../client/library.ts";
import { usageError } from "../../parser/usage_error.ts";
import { jsonLine, out } from "../../output/output.ts";
import { kvCommand, meantPrefix } from "./hints.ts";
import { keyOrRange } from "./range.ts";
import type { EventHandler } from "./watch_exec.ts";
import { Cursor, type WatchedKeys } from "./watch_cursor.ts";
import type { RequestOf } from "../index.ts";
import { keyOrPrefix, type WithPrefix } from "../../parser/key_prefix.ts";
import type { WatchSelection } from "../../../src/client/calls.ts";
import type { Client } from "../../../src/client/client.ts";
import { eventJson } from "../../../src/client/watch/event_json.ts";
import type { WatchEvent } from "../../../src/client/watch/watch.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { HistoryPin, isOtherHistory } from "../../../src/client/history_pin.ts";
import { anySignal } from "../../../src/lib/async/signals.ts";
import { quoteWord } from "../../../src/lib/text/shell_quote.ts";

type WatchRequest = WithPrefix<RequestOf<"kv watch">>;

export async function watch(typed: RequestOf<"kv watch">, context: Context): Promise<void> {
  const request = keyOrPrefix(typed, "watch");
  const selection = selectionOf(request);
  if (request.initial && request.from !== undefined)
    throw usageError("kv watch", "--initial and --from are mutually exclusive");
  const { key, keyEncoding, write: path } = request;
  const conflict = (["start", "end", "from", "only", "prev", "cursor"] as const).find(
    (name) => (request[name] ?? false) !== false,
  );
  if (path !== undefined && conflict !== undefined)
    throw usageError("kv watch", `--write and --${conflict} are mutually exclusive`);
  if (path !== undefined && (key ?? request.prefix) === undefined)
    throw usageError("kv watch", "--write needs a key or --prefix");
  if (path !== undefined && !("key" in selection)) {
    const folder = Buffer.from(selection.start ?? []).toString();
    rejectEmptyPrefix("kv watch", folder, request);
    rejectUnseparatedPrefix("kv watch", folder, request);
  }
  if (request.retryPause !== undefined && request.retries === 0)
    throw usageError("kv watch", "--retry-pause needs --retries");
  for (const [name, file] of Object.entries({ write: path, cursor: request.cursor })) {
    // Such a path leads to the target of a redirection, which would be replaced. Here - is an ordinary file name.
    if (
      file !== undefined &&
      file !== "-" &&
      (await import("../../output/output_stream.ts")).inheritedDescriptor(file) !== null
    )
      throw usageError("kv watch", `--${name} needs a file, but ${file} is an open descriptor`);
  }
  const prefix = meantPrefix(request);
  if (prefix !== null) {
    const reason = key === undefined ? "a prefix needs no *" : "this watches one key";
    const command = kvCommand("watch", { prefix, keyEncoding });
    noteCommand([`${reason}; to watch all keys under the prefix: `, command], context);
  }
  const { timeoutMs } = context.globals;
  const cursor = request.cursor === undefined ? null : new Cursor(request.cursor, selection);
  const timeout = timeoutMs === null ? undefined : AbortSignal.timeout(timeoutMs);
  const timeoutError = new ProaError("WAIT_TIMEOUT", `The watch timed out after ${String(timeoutMs)} ms (--timeout)`);
  // Signals are not handled while a write to a pipe blocks.
  if (timeoutMs !== null) (await import("../../process/blocking_limit.ts")).limitWrites(context.deadline, timeoutError);
  const handler = await handlerOf(request, context, timeout);
  using client = longRunningClient(context);
  const pin = cursor?.pin ?? new HistoryPin();
  const isInitial = request.initial || path !== undefined;
  const from = cursor?.next ?? request.from ?? (isInitial ? null : (await client.revision(pin.add({}))) + 1);
  if (from !== null) noteStart(from, cursor, context);
  const { signal } = anySignal(timeout, handler?.stopped);
  try {
    if (path === undefined)
      return await follow(client, { request, selection, from, signal, cursor, pin, handler }, context);
    const { keepFilesCurrent } = await import("./watch_write.ts");
    const { count = Infinity, allowEmpty } = request;
    await keepFilesCurrent(client, { path, selection, count, allowEmpty, handler, signal }, context);
  } catch (error) {
    if (request.cursor !== undefined && isOtherHistory(error))
      throw error.with({ hint: `delete the cursor ${quoteWord(request.cursor)}, and start again with --initial` });
    if (!signal.aborted || error !== signal.reason) throw error;
    cursor?.save();
    handler?.exitIfStopped();
    throw timeoutError;
  } finally {
    cursor?.save();
  }
}

/** Records that the watch starts at revision `from`: all earlier revisions are done. */
function noteStart(from: number, cursor: Cursor | null, context: Context): void {
  cursor?.advanceTo(from - 1);
  context.output.note(`watching from revision ${from}`);
}

async function handlerOf(
  { exec, retries, retryPause = 1000, write }: WatchRequest,
  context: Context,
  timeout: AbortSignal | undefined,
): Promise<EventHandler | null> {
  if (exec !== undefined) {
    const { EventHandler } = await import("./watch_exec.ts");
    return EventHandler.start(
      { command: exec, retries, pauseMs: retryPause, isReload: write !== undefined },
      context,
      timeout,
    );
  }
  if (retries === 0) return null;
  throw usageError("kv watch", "--retries needs --exec");
}

async function follow(
  client: Client,
  session: {
    readonly request: WatchRequest;
    readonly selection: WatchSelection;
    /** Null to start with the existing keys. */
    readonly from: number | null;
    readonly signal: AbortSignal;
    readonly cursor: Cursor | null;
    readonly pin: HistoryPin;
    readonly handler: EventHandler | null;
  },
  context: Context,
): Promise<void> {
  const { request, selection, from, signal, cursor, pin, handler } = session;
  const { only, prev: previous } = request;
  let remaining = request.count ?? Infinity;
  const start = from === null ? { initial: true } : { from };
  let isInitial = from === null;
  const options = { ...start, only, previous, progress: cursor !== null, signal };
  for await (const { revision, events, initial } of client.watch(selection, pin.add(options))) {
    cursor?.saveHistory();
    if (isInitial && initial !== true) {
      isInitial = false;
      noteStart(revision + 1, cursor, context);
    }
    const wanted = events
      .slice(0, Math.min(remaining, events.length))
      .map((event) => ({ event, revision, initial: isInitial }));
    if (handler === null) out(wanted.map((event) => eventText(event, context)).join(""));
    else for (const each of wanted) await handler.handle({ ...each, json: jsonOf(each) });
    remaining -= wanted.length;
    if (!isInitial && wanted.length === events.length) cursor?.advanceTo(revision);
    // If the last existing key was the last event, the cursor is saved when the end of the initial state arrives.
    if (remaining === 0 && !(cursor !== null && isInitial && wanted.length === events.length)) return;
  }
}

function selectionOf(request: WatchRequest): WatchedKeys {
  const selected = keyOrRange(request, "watch");
  if (selected === null || "key" in selected) return selected ?? {};
  return { start: selected.start, ...(selected.end && { end: selected.end }) };
}

/** An event as it is printed. `initial` marks a key that existed before the watch. */
interface OutputEvent {
  readonly event: WatchEvent;
  readonly revision: number;
  readonly initial: boolean;
}

function jsonOf({ event, revision, initial }: OutputEvent): string {
  return jsonLine({ revision, ...(initial && { initial }), ...eventJson({ ...event, modRevision: revision }) });
}

function eventText(outputEvent: OutputEvent, context: Context): string {
  if (context.output.mode !== "table") return jsonOf(outputEvent);
  const { event, revision } = outputEvent;
  const columns = [String(revision), event.kind, escapeBytes(event.key)];
  if (event.kind === "put") columns.push(escapeBytes(event.now.value));
  if (event.previous !== null) columns.push(`was ${escapeBytes(event.previous.value)}`);
  return `${columns.join("\t")}\n`;
}
