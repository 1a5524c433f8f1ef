/** The reads and writes of a revert through the client library. */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { compareBytes, successor } from "../../lib/key_order.ts";
import { keyText, writeTypeChanges } from "../../wire/mod.ts";
import { type AnnotationOptions, asDeployment } from "../annotations.ts";
import type { CallOptions, MessageOptions, OperationRunner, SizeOptions } from "../calls.ts";
import { type StoredKeys, withHotfix } from "../last_write.ts";
import { leaseQueryOperation } from "../leases/operations.ts";
import { SentWrites } from "../sent_writes.ts";
import type { DifferenceReader } from "./differences.ts";
import type { KeyStore } from "./key_store.ts";
import type { RevertStore } from "./revert.ts";
import type { Selection } from "./selection.ts";
import { type RecordingTxn, type TxnOutcome, withRecords } from "./txn.ts";
import { readTypes } from "./types.ts";

/** The calls of a client that a revert makes. */
export interface RevertClient extends Pick<KeyStore, "get" | "put" | "scan">, OperationRunner {
  txn(txn: RecordingTxn, options: CallOptions & SizeOptions): Promise<TxnOutcome>;
}

/** What a revert records with its revisions. */
export interface RevertAnnotation extends MessageOptions {
  /** Set if the revert is part of a deployment: its keys, and the revision whose state it restores. */
  readonly deployed?: { readonly selection: Selection; readonly revision: number } | undefined;
}

const concurrentQueriesMax = 128;

/** `limits` apply to each request. After an error, `sent` tells whether the revert may have changed a key. */
export function revertStoreOf(
  client: RevertClient,
  limits: CallOptions = {},
  { message, deployed }: RevertAnnotation = {},
  sent = new SentWrites(),
): RevertStore {
  // A query for none of the lease's keys needs no permission.
  const hasEnded = async (id: number): Promise<boolean> =>
    (await client.run(leaseQueryOperation({ id, start: new Uint8Array(), limit: 0 }), limits)).lease === null;
  let stored: Promise<StoredKeys | null> | undefined;
  // A restored hotfix must remain a hotfix, or the next apply would take it back unseen.
  const annotationFor = async (keys: readonly Uint8Array[]): Promise<AnnotationOptions> => {
    if (deployed === undefined) return { message };
    const earlier = await (stored ??= keysUnlessDeleted(client, deployed, limits));
    if (earlier === null) return { message, [asDeployment]: false };
    const restored = keys.map((key) => ({ key }));
    const hotfixes = await withHotfix(client, restored, earlier, { ...limits, revision: deployed.revision });
    return { message, [asDeployment]: hotfixes.length === 0 };
  };
  return {
    get: (key) => client.get(key, limits),
    async put(key, value, options) {
      const annotation = await annotationFor([key]);
      return sent.track(client.put(key, value, { ...options, ...limits, ...annotation }), ({ ok }) => ok);
    },
    async txn({ types, ...steps }, size) {
      const records = new ByteWriter();
      if (types.length > 0) writeTypeChanges(records, types);
      const txn = { ...steps, [withRecords]: records.peek() };
      const annotation = await annotationFor(txn.then.map((step) => ("put" in step ? step.put : step.delete)));
      return sent.track(client.txn(txn, { ...size, ...limits, ...annotation }), ({ succeeded }) => succeeded);
    },
    async typesOf(keys) {
      const sorted = keys.toSorted((a, b) => compareBytes(a, b));
      const [start, last] = [sorted[0], sorted.at(-1)];
      if (start === undefined || last === undefined) return [];
      const { types } = await readTypes(client, { start, end: successor(last) }, { revision: null }, limits);
      return keys.map((key) => types?.get(keyText(key)) ?? null);
    },
    async endedLeases(ids) {
      const ended: number[] = [];
      for (let start = 0; start < ids.length; start += concurrentQueriesMax) {
        const batch = ids.slice(start, start + concurrentQueriesMax);
        const answers = await Promise.all(batch.map(hasEnded));
        for (const [at, id] of batch.entries()) if (answers[at] === true) ended.push(id);
      }
      return ended;
    },
  };
}

/** The reads of a comparison through `client`, with `limits` for each request. */
export function readerOf(client: RevertClient, limits: CallOptions): DifferenceReader {
  return {
    scan: (selection, read) => client.scan(selection, { ...read, ...limits }),
    run: (operation, options) => client.run(operation, { ...options, ...limits }),
  };
}

/**
 * The keys at `revision`. Null if a hotfix has deleted one of them since: the mark of a deployment would accept that delete,
 * although no input has omitted the key.
 */
async function keysUnlessDeleted(
  client: RevertClient,
  { selection, revision }: NonNullable<RevertAnnotation["deployed"]>,
  limits: CallOptions,
): Promise<StoredKeys | null> {
  const read = { ...limits, keysOnly: true };
  const keys: StoredKeys["keys"][number][] = [];
  for await (const item of client.scan(selection, { ...read, revision })) if (item.lease === 0) keys.push(item);
  const current = new Set<string>();
  for await (const { key } of client.scan(selection, read)) current.add(keyText(key));
  const missing = keys.filter(({ key }) => !current.has(keyText(key)));
  const stored = { revision, keys };
  return (await withHotfix(client, missing, stored, limits)).length > 0 ? null : stored;
}
