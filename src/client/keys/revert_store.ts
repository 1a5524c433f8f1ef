/** The reads and writes of a revert through the client library. */
import { ByteWriter } from "../../lib/bytes/byte_writer.ts";
import { compareBytes, successor } from "../../lib/bytes/key_order.ts";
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
import { isRefusal, type KeyState, type RevertStore, type RevertTxn } from "./revert.ts";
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
  /** The revision of the deployment that an atomic revert ends. The revert rejects unless that deployment is in effect. */
  readonly subject?: number | undefined;
}

const concurrentQueriesMax = 128;

/** `limits` apply to each request. After an error, `sent` tells whether the revert may have changed a key. */
export function revertStoreOf(
  client: RevertClient,
  limits: CallOptions = {},
  { message, deployedRevision, atomic, subject }: RevertAnnotation = {},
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
    const restored = restoredBy(await readDeployments(client, range, limits), range, atomic);
    if (restored === null && subject !== undefined)
      throw new NotAppliedError("PRECONDITION_FAILED", "Cannot undo: the deployment is no longer in effect");
    return restored && { ...restored, undoneTo: deployedRevision ?? 0, ...(subject !== undefined && { subject }) };
  };
  /** The hotfixes that the reverted revisions have written again unchanged. Unless the revert writes them too, they count as deployed. */
  const adoptedBeside = async ({ then }: RevertTxn): Promise<readonly KeyState[]> => {
    if (atomic === undefined) return [];
    const written = new Set(then.map((step) => keyText(keyOf(step))));
    const rewritten: KeyState[] = [];
    for await (const item of client.scan(atomic.selection, limits)) {
      const isReverted = item.modRevision > atomic.from && item.modRevision <= atomic.until;
      if (isReverted && item.lease === 0 && !written.has(keyText(item.key))) rewritten.push(item);
    }
    return (await withHotfix(client, rewritten, { ...limits, revision: atomic.from })).map(({ item }) => item);
  };
  const send = async (
    { types, ...steps }: RevertTxn,
    size: SizeOptions,
    rollback: DeploymentOperation | null,
  ): Promise<TxnOutcome> => {
    const annotation = await annotationFor(steps.then.map(keyOf));
    const sendWith = (hasTypes: boolean): Promise<TxnOutcome> => {
      const records = new ByteWriter();
      if (hasTypes) writeTypeChanges(records, types);
      if (rollback !== null) writeDeployment(records, rollback);
      const txn = { ...steps, [withRecords]: records.peek() };
      return sent.track(client.txn(txn, { ...size, ...limits, ...annotation }), ({ succeeded }) => succeeded);
    };
    return sendWith(types.length > 0).catch((error: unknown) => {
      // A deployed prefix takes a deployment only with records, and a cluster below their level takes no empty list.
      if (annotation[asDeployment] !== true || !isRefusal(error)) throw error;
      return sendWith(true);
    });
  };
  /** Null if the revert is no rollback, or cannot be recorded as one. */
  const sendAsRollback = async (own: RevertTxn, size: SizeOptions): Promise<TxnOutcome | null> => {
    const rollback = await rollbackOf();
    if (rollback === null) return null;
    const adopted = own.then.length === 0 ? [] : await adoptedBeside(own);
    const txn = {
      if: [...own.if, ...adopted.map(({ key, modRevision }) => ({ key, modRevision }))],
      then: [...own.then, ...adopted.map(({ key, value }) => ({ put: key, value, lease: 0 }))],
      types: own.types,
    };
    return send(txn, adopted.length > 0 ? { large: true } : size, rollback).catch((error: unknown) => {
      // Only a user who may write the whole prefix may record a rollback, and the largest values fit only into a put.
      if (!(error instanceof NotAppliedError) || !["FORBIDDEN", "TOO_LARGE"].includes(error.code)) throw error;
      return null;
    });
  };
  return {
    get: (key) => client.get(key, limits),
    async put(key, value, options) {
      const then = [{ put: key, value, lease: options.lease ?? 0 }];
      const recorded = await sendAsRollback(
        { if: [{ key, modRevision: options.ifRevision ?? 0 }], then, types: [] },
        { large: true },
      );
      if (recorded !== null) return recorded.succeeded ? { ok: true, revision: recorded.revision } : { ok: false };
      const annotation = await annotationFor([key]);
      return sent.track(client.put(key, value, { ...options, ...limits, ...annotation }), ({ ok }) => ok);
    },
    txn: async (txn, size) => (await sendAsRollback(txn, size)) ?? send(txn, size, null),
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

function keyOf(step: RevertTxn["then"][number]): Uint8Array {
  return "put" in step ? step.put : step.delete;
}

/** The reads of a comparison through `client`, with `limits` for each request. */
export function readerOf(client: RevertClient, limits: CallOptions): DifferenceReader {
  return {
    scan: (selection, read) => client.scan(selection, { ...read, ...limits }),
    run: (operation, options) => client.run(operation, { ...options, ...limits }),
  };
}
