/** Reads the keys and types of a prefix at one revision, and writes their document as JSON, within the memory of the call. */
import { createHash } from "node:crypto";
import { DocumentError, documentSteps, isInDocument, type TypedKeys } from "../../lib/documents/document.ts";
import { jsonPieces } from "../../lib/documents/document_json.ts";
import { ProaError } from "../../lib/errors.ts";
import { nextStart, prefixEnd } from "../../lib/bytes/key_order.ts";
import { costOf } from "../../lib/memory/mod.ts";
import { pageKeysMax, pagesOf } from "../../lib/async/pages.ts";
import { pageSize } from "../../lib/simulation.ts";
import { sizeText } from "../../lib/text/size.ts";
import type { KeyType } from "../../lib/documents/value_types.ts";
import type { Consistency } from "../../store/groups/mod.ts";
import { keyText } from "../../wire/mod.ts";
import type { Call } from "../call.ts";
import { pieceSizesOf, type ServiceLimits } from "../limits.ts";
import { sliceWeightMax, slicesOf, spend } from "../slices.ts";
import { noMemoryError } from "../work.ts";
import { listKeys } from "./keys.ts";
import { listTypes } from "./types.ts";
import type { JsonDocument } from "./document_cache.ts";

export interface DocumentRequest {
  readonly prefix: Uint8Array;
  readonly consistency: Consistency;
  /** Null for the current one. */
  readonly revision: number | null;
}

export interface Rendering {
  readonly revision: number;
  /** An error says why the keys at this revision have no document. It is the same for every caller. */
  readonly result: JsonDocument | ProaError;
}

export const readAction = "read the document";

/** What a key, a null or a folder counts towards the limit, besides its bytes. */
const memberBytes = 128;
const slash = 0x2f;
const partLength = 64 * 1024;

/** The keys and values of a document, and its text. It is the limit of an import. Bytes. */
const documentBytesMax = 32 * 1024 * 1024;

/** Rejects like any other read. */
export async function renderDocument(call: Call, request: DocumentRequest): Promise<Rendering> {
  const reader = new KeysReader(call, request);
  const { limits } = call.context;
  try {
    const keys = await reader.read();
    const result = keys === null ? tooLarge(limits) : await resultOf(keys, limits);
    return { revision: reader.revision, result };
  } finally {
    call.memory?.resize(0);
  }
}

class KeysReader {
  /** The revision of the first page. */
  revision = 0;
  private bytes = 0;
  /** What the call has reserved, without its last page. */
  private heldBytes: number;
  private lastKey: Uint8Array;

  constructor(
    private readonly call: Call,
    private readonly request: DocumentRequest,
  ) {
    this.heldBytes = call.memory?.bytes ?? 0;
    this.lastKey = request.prefix;
  }

  /** Null as soon as the keys exceed the limit. */
  async read(): Promise<TypedKeys | null> {
    const { prefix, consistency } = this.request;
    const end = prefixEnd(prefix);
    // A page with a reservation of its own could wait for the memory that this call holds.
    const call = { ...this.call, pageBytesMax: pieceSizesOf(this.call.context.limits).page };
    const items = [];
    const listed = new Set<string>();
    const keyPages = pagesOf({ start: prefix, revision: this.request.revision }, async ({ start, revision }) => {
      const range = { start, end, revision, limit: pageSize(pageKeysMax), keysOnly: false, consistency };
      const page = await listKeys(call, range);
      this.revision ||= revision ?? page.revision;
      const found = Array.from(page.items, ({ key, state: { value, lease } }) => ({ key, value, lease }));
      return { revision: page.revision, items: found, next: nextStart(page.more, page.lastKey ?? undefined) };
    });
    for await (const page of keyPages) {
      if (!(await this.admit(page.items))) return null;
      for (const item of page.items) {
        listed.add(keyText(item.key));
        if (isInDocument(item)) items.push(item);
      }
    }
    const types = new Map<string, KeyType>();
    for (let start: Uint8Array | null = prefix; start !== null;) {
      const page = await listTypes(call, { start, end, revision: this.revision, since: null, consistency });
      if (page === null) break;
      await spend(page.entries.length);
      const keyless = [];
      for (const { key, type } of page.entries) {
        const text = keyText(key);
        if (type !== null) types.set(text, type);
        if (!listed.has(text)) keyless.push({ key });
      }
      if (!(await this.admit(keyless))) return null;
      start = page.next;
    }
    return { prefix, items, types };
  }

  private async admit(members: readonly { readonly key: Uint8Array; readonly value?: Uint8Array }[]): Promise<boolean> {
    const { context, memory, deadline } = this.call;
    let bytes = 0;
    for (const { key, value } of members) {
      bytes += memberBytes * (1 + newFolders(key, this.lastKey)) + key.length + (value?.length ?? 0);
      this.lastKey = key;
    }
    if ((this.bytes += bytes) > bytesMaxOf(context.limits)) return false;
    memory?.resize(this.heldBytes);
    if ((await memory?.take(costOf("document", { bytes }), deadline)) === false) throw noMemoryError(readAction);
    this.heldBytes = memory?.bytes ?? 0;
    await spend(members.length);
    return true;
  }
}

/** The folders of `key` that `previous` is not in. Each can become an object. Keys arrive in order, so each folder is new once. */
function newFolders(key: Uint8Array, previous: Uint8Array): number {
  let [at, count] = [0, 0];
  while (at < key.length && key[at] === previous[at]) at++;
  for (; at < key.length; at++) if (key[at] === slash) count++;
  return count;
}

async function resultOf(keys: TypedKeys, limits: ServiceLimits): Promise<JsonDocument | ProaError> {
  try {
    const steps = documentSteps(keys);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) await spend(sliceWeightMax / 2);
    // The records of deleted keys can outlast them, so nulls alone are no document.
    if (Iterator.from(keys.items).next().done === true) return noKeys();
    const hash = createHash("sha256");
    const parts: Uint8Array[] = [];
    let [text, bytes] = ["", 0];
    const flush = (): void => {
      const part = Buffer.from(text);
      hash.update(part);
      parts.push(part);
      [text, bytes] = ["", bytes + part.length];
    };
    for await (const pieces of slicesOf(jsonPieces(step.value, { isIndented: false }))) {
      if (text.length >= partLength) flush();
      if (bytes > bytesMaxOf(limits)) return tooLarge(limits);
      text += pieces.join("");
    }
    flush();
    return bytes > bytesMaxOf(limits) ? tooLarge(limits) : { tag: hash.digest("hex").slice(0, 32), parts, bytes };
  } catch (error) {
    if (!(error instanceof DocumentError)) throw error;
    const hint = "change or delete that key, or list the keys with /v1/kv";
    return new ProaError("INVALID_DOCUMENT", error.message, { hint });
  }
}

function bytesMaxOf({ rangeResponseBytesMax }: ServiceLimits): number {
  return Math.min(documentBytesMax, Math.floor(rangeResponseBytesMax));
}

function noKeys(): ProaError {
  return new ProaError("NOT_FOUND", `Cannot ${readAction}: the prefix has no keys without a lease`, {
    hint: "check the prefix and the space",
  });
}

function tooLarge(limits: ServiceLimits): ProaError {
  const limit = `this node's limit of ${sizeText(bytesMaxOf(limits))}, in which each key and each folder counts ${memberBytes} bytes more`;
  return new ProaError("TOO_LARGE", `Cannot ${readAction}: it exceeds ${limit}`, {
    hint: "use a longer prefix, or list the keys with /v1/kv",
  });
}
