/**
 * Implements `proa kv watch --write`: makes a file equal to a key or to the document of a prefix, or the files of a directory
 * equal to the keys under a prefix, and runs the reload after each batch.
 */
import { statesOfOwnCluster } from "../../client/own_cluster.ts";
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { warn } from "../../output/output.ts";
import { burstGapMs, ChangePacer } from "../../process/change_pacer.ts";
import { DocumentFile } from "./watch_document.ts";
import type { EventHandler } from "./watch_exec.ts";
import { WrittenFiles } from "./watch_files.ts";
import type { Client } from "../../../src/client/client.ts";
import { HistoryPin } from "../../../src/client/history_pin.ts";
import type { MirroredState } from "../../../src/client/watch/mirror.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { nextTurn } from "../../../src/lib/async/event_loop.ts";
import { assert } from "../../../src/lib/assert.ts";
import { systemClock } from "../../../src/runtime/system_clock.ts";

interface WriteRequest {
  readonly path: string;
  /** One key, or the range of the prefix `start`. */
  readonly selection: { readonly key: Uint8Array } | { readonly start?: Uint8Array };
  /** How many states to write. The first one counts even if the files already hold it. */
  readonly count: number;
  /** Whether a single batch may find no key, and whether a document may be empty. */
  readonly allowEmpty: boolean;
  readonly handler: EventHandler | null;
  readonly signal: AbortSignal;
}

interface State {
  /** The values of the files. */
  readonly contents: MirroredState;
  /** Null for a document, whose file has no record. */
  readonly lineage: string | null;
}

export async function keepFilesCurrent(client: Client, request: WriteRequest, context: Context): Promise<void> {
  const { path, selection, handler, signal } = request;
  const prefix = "key" in selection ? null : (selection.start ?? null);
  const space = context.globals.space ?? "default";
  const document = prefix === null ? null : DocumentFile.at({ ...request, prefix, space }, context);
  const isDirectory = prefix !== null && document === null;
  const files = new WrittenFiles({
    path,
    prefix: isDirectory ? prefix : null,
    space,
    reloads: handler !== null,
    isRepeated: request.count > 1 || handler?.mayRetry === true,
    isPrivate: document !== null,
  });
  const pin = new HistoryPin();
  // A watch that has started on an empty, unrelated cluster later returns to the cluster that wrote its files.
  async function* open(): AsyncGenerator<State, void, void> {
    pin.lineage &&= document?.hasFoundKeys === false ? null : (files.lineage ?? pin.lineage);
    const options = pin.add({ signal });
    const states = document?.states(client, options) ?? client.mirror(selection, options);
    for await (const state of states) yield { contents: state, lineage: document === null ? pin.lineage : null };
  }
  // Without a command there is no reload to save, so every state is written at once.
  const pacer = new ChangePacer(systemClock, { delayMs: 0, gapMs: handler === null ? 0 : burstGapMs });
  const keys = await follow(statesOfOwnCluster(open, context, signal), pacer);
  const isEmpty = isDirectory && keys.newest.contents.items.length === 0 && !files.hasFiles && !files.needsReload;
  if (isEmpty && request.count === 1 && !request.allowEmpty)
    throw new ProaError(
      "NOT_FOUND",
      `Cannot write ${path}: there are no keys under ${escapeBytes(prefix)} in the space ${space}`,
      {
        hint: "check the prefix and the space; if the directory may be empty, add --allow-empty",
      },
    );
  let batches = 0;
  let skippedKeys = 0;
  let applied: State | undefined;
  const writeNewest = (): number => {
    keys.failed.throwIfAborted();
    const { contents, lineage } = keys.newest;
    const { revision, items } = contents;
    const { written, removed, skipped } = files.update(items, lineage, [...pin.aliases]);
    skippedKeys = skipped;
    if (!isDirectory && items.length === 0) {
      if (document === null) warn(`the key does not exist at revision ${revision}, so ${path} is unchanged`);
    } else if (keys.newest !== applied && (written + removed > 0 || batches === 0)) {
      context.output.confirmation(
        { revision, written, removed },
        `rev=${revision} written=${written} removed=${removed}`,
      );
      batches++;
    }
    applied = keys.newest;
    return revision;
  };
  for (;;) {
    const revision = writeNewest();
    if (files.needsReload && handler !== null) {
      await handler.reload(revision, writeNewest);
      files.onReloaded();
    }
    if (batches >= request.count) break;
    do await pacer.due(keys.failed);
    while (keys.newest === applied); // a retry has written this change
    await nextTurn(systemClock); // lets the reader apply the rest of a response
  }
  if (skippedKeys === 0) return;
  throw new ProaError("PRECONDITION_FAILED", `The directory ${path} lacks the files of ${skippedKeys} of its keys`, {
    hint: "all other files are written; rename or delete the skipped keys",
  });
}

interface FollowedKeys {
  readonly newest: State;
  /** Aborted with the error that has ended the watch. */
  readonly failed: AbortSignal;
}

/** Resolves with the first state, and reads later states in the background until the client is closed. */
async function follow(states: AsyncGenerator<State, void, void>, pacer: ChangePacer): Promise<FollowedKeys> {
  const first = await states.next();
  assert(first.done !== true, "the mirror ended without an error");
  const failure = new AbortController();
  const keys = { newest: first.value, failed: failure.signal };
  const read = async (): Promise<void> => {
    for await (keys.newest of states) pacer.onChange();
  };
  read().catch((error: unknown) => failure.abort(error));
  return keys;
}
