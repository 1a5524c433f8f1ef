/** The reads and writes of a revert through the client library. */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { compareBytes, successor } from "../../lib/key_order.ts";
import { type DeploymentOperation, keyText, writeDeployment, writeTypeChanges } from "../../wire/mod.ts";
import { type AnnotationOptions, asDeployment } from "../annotations.ts";
import type { CallOptions, MessageOptions, OperationRunner, SizeOptions } from "../calls.ts";
import { withHotfix } from "../last_write.ts";
import { leaseQueryOperation } from "../leases/operations.ts";
import { NotAppliedError } from "../outcomes.ts";
import { SentWrites } from "../sent_writes.ts";
import { restoredBy } from "./deployments.ts";
import type { DifferenceReader } from "./differences.ts";
import type { KeyStore } from "./key_store.ts";
import type { RevertStore } from "./revert.ts";
import { rangeOf, type Selection } from "./selection.ts";
import { type RecordingTxn, type TxnOutcome, withRecords } from "./txn.ts";
import { readDeployments, readTypes } from "./types.ts";

/** The calls of a client that a revert makes. */
export interface RevertClient extends Pick<KeyStore, "get" | "put" | "scan">, OperationRunner {
  txn(txn: RecordingTxn, options: CallOptions & SizeOptions): Promise<TxnOutcome>;
}

/** What a revert records with its revisions. */
export interface RevertAnnotation extends MessageOptions {
  /** Set if the revert is part of a deployment: the revision whose state it restores. */
  readonly deployedRevision?: number | undefined;
  /** Set if the revert takes one revision. It is then recorded as a rollback if it ends the deployment in effect. */
  readonly atomic?: { readonly selection: Selection; readonly from: number; readonly until: number } | undefined;
}

const concurrentQueriesMax = 128;

/** `limits` apply to each request. After an error, `sent` tells whether the revert may have changed a key. */
export function revertStoreOf(
  client: RevertClient,
  limits: CallOptions = {},
  { message, deployedRevision, atomic }: RevertAnnotation = {},
  sent = new SentWrites(),
): RevertStore {
  // A query for none of the lease's keys needs no permission.
  const hasEnded = async (id: number): Promise<boolean> =>
    (await client.run(leaseQueryOperation({ id, start: new Uint8Array(), limit: 0 }), limits)).lease === null;
  // A restored hotfix must remain a hotfix, or the next apply would take it back unseen.
  const annotationFor = async (keys: readonly Uint8Array[]): Promise<AnnotationOptions> => {
    if (deployedRevision === undefined) return { message };
    const restored = keys.map((key) => ({ key }));
    const hotfixes = await withHotfix(client, restored, { ...limits, revision: deployedRevision });
    return { message, [asDeployment]: hotfixes.length === 0 };
  };
  const rollbackOf = async (): Promise<DeploymentOperation | null> => {
    if (atomic === undefined) return null;
    const range = rangeOf(atomic.selection);
    return restoredBy(await readDeployments(client, range, limits), range, atomic);
  };
  return {
    get: (key) => client.get(key, limits),
    async put(key, value, options) {
      const annotation = await annotationFor([key]);
      return sent.track(client.put(key, value, { ...options, ...limits, ...annotation }), ({ ok }) => ok);
    },
    async txn({ types, ...steps }, size) {
      const annotation = await annotationFor(steps.then.map((step) => ("put" in step ? step.put : step.delete)));
      const send = (rollback: DeploymentOperation | null): Promise<TxnOutcome> => {
        const records = new ByteWriter();
        if (types.length > 0) writeTypeChanges(records, types);
        if (rollback !== null) writeDeployment(records, rollback);
        const txn = { ...steps, [withRecords]: records.peek() };
        return sent.track(client.txn(txn, { ...size, ...limits, ...annotation }), ({ succeeded }) => succeeded);
      };
      const rollback = await rollbackOf();
      return send(rollback).catch((error: unknown) => {
        // Only a user who may write the whole prefix may record a rollback.
        if (rollback === null || !(error instanceof NotAppliedError) || error.code !== "FORBIDDEN") throw error;
        return send(null);
      });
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
