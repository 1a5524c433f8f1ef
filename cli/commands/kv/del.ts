/** Implements `proa kv del`: deletes one key or a range of keys. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { escapeBytes } from "../../output/escape.ts";
import { parseKey } from "../../input/key_encoding.ts";
import { usageError } from "../../parser/usage_error.ts";
import { callKeyRoute } from "../../../src/client/http/kv_requests.ts";
import { type Hint, ProaError } from "../../../src/lib/errors.ts";
import { rangeFromOptions } from "./range.ts";
import { kvCommand } from "./hints.ts";
import { prefixWithKeys } from "./missing_key.ts";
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
  const target = deletionTarget(request);
  if (request.dryRun) return preview(target, request, context);
  const isEverything = target.kind === "range" && target.range.start.length === 0 && target.range.end === null;
  if (isEverything && !request.yes) await confirmEveryKey("Delete every key", context);
  const bytesBefore = target.kind === "range" ? await spaceBytes(context) : null;
  const { requestId, ifRev: expected } = request;
  const [query, what] =
    target.kind === "key" ? [{ key: target.key }, displayKey(target.key)] : [target.range, "a range of keys"];
  const deletion = await callKeyRoute(
    clientOf(context),
    "DELETE /v1/kv",
    { query, expected, requestId },
    `delete ${what}`,
  );
  if (deletion.deleted === 0 && !request.ignoreMissing) {
    throw new ProaError("NOT_FOUND", `Cannot delete ${target.label}: there is nothing to delete`, {
      hint: await nothingDeletedHint(target, request, context),
      revision: deletion.revision,
    });
  }
  const count = target.kind === "key" && deletion.deleted === 1 ? "" : ` deleted=${deletion.deleted}`;
  context.output.confirmation(deletion, `ok rev=${deletion.revision}${count}`);
  const { revision, deleted } = deletion;
  if (target.kind === "key" || deleted === 0) return;
  printUndo(request, { from: revision - 1, until: revision }, context);
  if (bytesBefore !== null) await warnIfUndoExpires({ bytesBefore, deleted }, context);
}

async function nothingDeletedHint(target: DeletionTarget, request: DelRequest, context: Context): Promise<Hint> {
  const { key: text = "", keyEncoding } = request;
  const prefix = target.kind === "key" ? await prefixWithKeys(target.key, { text, keyEncoding }, context) : null;
  return prefix === null
    ? ["to treat this as success: ", kvCommand("del", request, ["--ignore-missing"])]
    : ["keys exist under this prefix; to delete them all: ", kvCommand("del", { prefix, keyEncoding })];
}

async function preview(target: DeletionTarget, { ifRev }: DelRequest, context: Context): Promise<void> {
  const range = target.kind === "range" ? target.range : { start: target.key, end: successor(target.key) };
  const keys: Uint8Array[] = [];
  for await (const { items } of pages({ range, keysOnly: true, consistency: "linearizable" }, context)) {
    for (const kv of items)
      if (ifRev === undefined || kv["mod_revision"] === ifRev) keys.push(bytesOfJson("key", kv) ?? new Uint8Array());
  }
  const result = { dry_run: true, deleted: keys.length, keys: keys.map((key) => jsonBytes("key", key)) };
  context.output.result(result, () => `${[`would delete ${keys.length} keys`, ...keys.map(escapeBytes)].join("\n")}\n`);
}

type DeletionTarget =
  | { readonly kind: "key"; readonly key: Uint8Array; readonly label: string }
  | { readonly kind: "range"; readonly range: KeyRange; readonly label: string };

/** The key or range to delete. Rejects both together, and never defaults to all keys. */
function deletionTarget(request: DelRequest): DeletionTarget {
  const { key: text, ifRev, keyEncoding: encoding } = request;
  const range = rangeFromOptions(request, "del");
  if (text !== undefined && range !== null) throw usageError("kv del", "a key and a range are mutually exclusive");
  if (text !== undefined) {
    const key = parseKey({ text, encoding, verb: "del" });
    return { kind: "key", key, label: escapeBytes(key) };
  }
  if (range === null) throw usageError("kv del", "specify a key, --prefix, or --start and --end");
  if (ifRev !== undefined) throw usageError("kv del", "--if-rev is for one key, not for a range");
  return { kind: "range", range, label: "the range" };
}
