/** Implements `proa kv del`: deletes one key or a range of keys. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { usageError } from "../../parser/usage_error.ts";
import { callKeyRoute } from "../../../src/client/http/kv_requests.ts";
import { type Hint, ProaError } from "../../../src/lib/errors.ts";
import { keyOrRange, rejectWideRange } from "./range.ts";
import { kvCommand, messageOption, prefixOfPattern } from "./hints.ts";
import { prefixWithKeys } from "./lookup.ts";
import { confirmEveryKey, isInteractive, printUndo, spaceBytes, warnIfUndoExpires } from "./undo.ts";
import type { RequestOf } from "../index.ts";
import { keyOrPrefix, type WithPrefix } from "../../parser/key_prefix.ts";
import { displayKey } from "../../../src/lib/text/key_text.ts";

type DelRequest = WithPrefix<RequestOf<"kv del">>;

export async function del(typed: RequestOf<"kv del">, context: Context): Promise<void> {
  const request = keyOrPrefix(typed, "del");
  const target = keyOrRange(request, "del");
  if (target === null) throw usageError("kv del", "specify a key, --prefix, or --start and --end"); // never defaults to all keys
  const isKey = "key" in target;
  if (!isKey && request.ifRev !== undefined) throw usageError("kv del", "--if-rev is for one key, not for a range");
  rejectWideRange(request, "del");
  if (request.ifRev !== undefined && request.ignoreMissing)
    throw usageError("kv del", "--if-rev and --ignore-missing are mutually exclusive");
  const nothingToDelete = async (revision: number): Promise<ProaError> =>
    new ProaError(
      "NOT_FOUND",
      `Cannot delete ${isKey ? escapeBytes(target.key) : "the range"}: there is nothing to delete`,
      { hint: await nothingDeletedHint(isKey ? target.key : null, request, context), revision },
    );
  if (request.dryRun) {
    const { deleted, revision } = await (await import("./del_range.ts")).preview(target, request.ifRev, context);
    if (deleted === 0 && !request.ignoreMissing) throw await nothingToDelete(revision);
    return;
  }
  const isEverything = !isKey && target.start.length === 0 && target.end === null;
  if (isEverything && !request.yes) await confirmEveryKey("Delete every key", context);
  const bytesBefore = !isKey && isInteractive(context) ? await spaceBytes(context) : null;
  const { requestId, message, ifRev: expected } = request;
  const input = { query: { ...target, message }, expected, requestId };
  const deletion = isKey
    ? await callKeyRoute(clientOf(context), "DELETE /v1/kv", input, `delete ${displayKey(target.key)}`)
    : await (await import("./del_range.ts")).deleteRange(target, request, context);
  if (deletion.deleted === 0 && !request.ignoreMissing) throw await nothingToDelete(deletion.revision);
  const count = isKey && deletion.deleted === 1 ? "" : ` deleted=${deletion.deleted}`;
  const { revision, deleted } = deletion;
  context.output.confirmation(deletion, `ok rev=${revision}${count}`);
  if (isKey || deleted === 0) return;
  printUndo(request, { from: revision - 1, until: revision }, context);
  if (bytesBefore !== null) await warnIfUndoExpires({ bytesBefore, deleted, message: message ?? "" }, context);
}

async function nothingDeletedHint(key: Uint8Array | null, request: DelRequest, context: Context): Promise<Hint> {
  const { key: text = "", keyEncoding } = request;
  const stem = prefixOfPattern(request.prefix ?? "");
  if (stem !== null && stem !== "")
    return [
      "a prefix needs no *; to see what it would delete: ",
      kvCommand("del", { prefix: stem, keyEncoding }, ["--dry-run"]),
    ];
  const options = [...messageOption(request), ...(request.dryRun ? ["--dry-run"] : [])];
  const prefix = key && (await prefixWithKeys(key, { text, keyEncoding }, context));
  return prefix === null
    ? ["to treat this as success: ", kvCommand("del", request, ["--ignore-missing", ...options])]
    : ["keys exist under this prefix; to delete them all: ", kvCommand("del", { prefix, keyEncoding }, options)];
}
