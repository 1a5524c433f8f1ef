/** Implements `proa kv del`: deletes one key or a range of keys. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { usageError } from "../../parser/usage_error.ts";
import { callKeyRoute } from "../../../src/client/http/kv_requests.ts";
import { type Hint, ProaError } from "../../../src/lib/errors.ts";
import { keyOrRange } from "./range.ts";
import { kvCommand } from "./hints.ts";
import { prefixWithKeys } from "./lookup.ts";
import { pages } from "./ls.ts";
import { confirmEveryKey, printUndo, spaceBytes, warnIfUndoExpires } from "./undo.ts";
import type { RequestOf } from "../index.ts";
import { keyOrPrefix, type WithPrefix } from "../../parser/key_prefix.ts";
import { bytesOfJson, jsonBytes, displayKey } from "../../../src/lib/key_text.ts";
import { successor } from "../../../src/lib/key_order.ts";
import type { KeyRange } from "../../../src/wire/mod.ts";

type DelRequest = WithPrefix<RequestOf<"kv del">>;

export async function del(typed: RequestOf<"kv del">, context: Context): Promise<void> {
  const request = keyOrPrefix(typed, "del");
  const target = keyOrRange(request, "del");
  if (target === null) throw usageError("kv del", "specify a key, --prefix, or --start and --end"); // never defaults to all keys
  const isKey = "key" in target;
  if (!isKey && request.ifRev !== undefined) throw usageError("kv del", "--if-rev is for one key, not for a range");
  if (request.dryRun)
    return preview(isKey ? { start: target.key, end: successor(target.key) } : target, request, context);
  const isEverything = !isKey && target.start.length === 0 && target.end === null;
  if (isEverything && !request.yes) await confirmEveryKey("Delete every key", context);
  const bytesBefore = isKey ? null : await spaceBytes(context);
  const { requestId, ifRev: expected } = request;
  const deletion = await callKeyRoute(
    clientOf(context),
    "DELETE /v1/kv",
    { query: target, expected, requestId },
    `delete ${isKey ? displayKey(target.key) : "a range of keys"}`,
  );
  if (deletion.deleted === 0 && !request.ignoreMissing) {
    throw new ProaError(
      "NOT_FOUND",
      `Cannot delete ${isKey ? escapeBytes(target.key) : "the range"}: there is nothing to delete`,
      {
        hint: await nothingDeletedHint(isKey ? target.key : null, request, context),
        revision: deletion.revision,
      },
    );
  }
  const count = isKey && deletion.deleted === 1 ? "" : ` deleted=${deletion.deleted}`;
  context.output.confirmation(deletion, `ok rev=${deletion.revision}${count}`);
  const { revision, deleted } = deletion;
  if (isKey || deleted === 0) return;
  printUndo(request, { from: revision - 1, until: revision }, context);
  if (bytesBefore !== null) await warnIfUndoExpires({ bytesBefore, deleted }, context);
}

async function nothingDeletedHint(key: Uint8Array | null, request: DelRequest, context: Context): Promise<Hint> {
  const { key: text = "", keyEncoding } = request;
  const prefix = key && (await prefixWithKeys(key, { text, keyEncoding }, context));
  return prefix === null
    ? ["to treat this as success: ", kvCommand("del", request, ["--ignore-missing"])]
    : ["keys exist under this prefix; to delete them all: ", kvCommand("del", { prefix, keyEncoding })];
}

async function preview(range: KeyRange, { ifRev }: DelRequest, context: Context): Promise<void> {
  const keys: Uint8Array[] = [];
  for await (const { items } of pages({ range, keysOnly: true, consistency: "linearizable" }, context)) {
    for (const kv of items)
      if (ifRev === undefined || kv["mod_revision"] === ifRev) keys.push(bytesOfJson("key", kv) ?? new Uint8Array());
  }
  const result = { dry_run: true, deleted: keys.length, keys: keys.map((key) => jsonBytes("key", key)) };
  context.output.result(result, () => `${[`would delete ${keys.length} keys`, ...keys.map(escapeBytes)].join("\n")}\n`);
}
