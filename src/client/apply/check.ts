/**
 * Acts on the result of the check that follows an apply. Such a deployment is pending until a check gives its result, also the
 * check of a later apply without changes. A deployment that has failed is undone while it is in effect, and never otherwise.
 *
 * Each client records its result before it reads which deployment is in effect. So if the undo of one deployment restores
 * another that fails at the same time, at least one of the two clients sees that.
 */
import { written } from "../../lib/bytes/byte_writer.ts";
import { compareBytes, prefixEnd } from "../../lib/bytes/key_order.ts";
import { proa, ProaError } from "../../lib/errors.ts";
import { displayKey } from "../../lib/text/key_text.ts";
import { optionWords } from "../../lib/text/shell_quote.ts";
import { type CheckState, keyText, type StoredDeployment, writeDeployment } from "../../wire/mod.ts";
import type { HistoryPin } from "../history_pin.ts";
import { type DeployedPrefix, numberAt, numbered } from "../keys/deployments.ts";
import { withRecords } from "../keys/txn.ts";
import { readDeployments } from "../keys/types.ts";
import { withLastWrite } from "../last_write.ts";
import { lateError } from "./late_errors.ts";
import { planApply, type RangeReader, type WantedKeys } from "./plan.ts";
import { type UndoClient, undoRevision } from "./undo.ts";

/** An apply with `awaitsCheck`. */
export interface CheckedApply {
  readonly prefix: string;
  readonly wanted: WantedKeys;
  /** A revision at which the prefix had the wanted keys. */
  readonly revision: number;
  /** Whether the apply has made that revision. */
  readonly hasWritten: boolean;
  readonly pin: HistoryPin;
}

export type Rejection =
  /** `kept`: the keys that the undo has left to a later write. */
  | { readonly kind: "undone"; readonly kept: readonly Uint8Array[] }
  | { readonly kind: "replaced" | "overwritten" | "accepted" | "unchanged" }
  | ({ readonly kind: "stuck"; readonly error: ProaError } & UndoStep);

interface UndoStep {
  /** The revision to undo; null if it is not known yet. */
  readonly revision: number | null;
  /** The number of its deployment, if an undo has restored that deployment. Null for the deployment of the apply. */
  readonly earlier: number | null;
}

type CheckClient = UndoClient & RangeReader;

/** Records that the check has passed. Rejects with PRECONDITION_FAILED if the check has seen other keys than the wanted ones. */
export async function acceptApply(client: CheckClient, applied: CheckedApply): Promise<void> {
  const { prefix, wanted, revision, hasWritten, pin } = applied;
  const effect = { applied: hasWritten ? "yes" : "no" } as const;
  let differing: readonly { readonly key: Uint8Array }[];
  try {
    const plan = await planApply(client, wanted, { revision: null, options: pin.add({}) });
    differing = [...plan.changes, ...plan.nullChanges];
    // A repeated request id gives an old revision, so the tested deployment may be a later one with the same keys.
    const tested = { ...applied, revision: plan.revision, hasWritten: false };
    if (differing.length === 0) await record(client, tested, "accepted");
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    const state = "The check has passed, but its result may not be recorded";
    throw lateError(state, error, { ...effect, hint: "repeat the command" });
  }
  const [first, ...others] = differing;
  if (first === undefined) return;
  const keys = displayKey(first.key) + (others.length > 0 ? ` and ${others.length} more` : "");
  const problem = `the input is not in effect: ${keys} changed after the apply`;
  throw new ProaError("PRECONDITION_FAILED", `The check has passed, but ${problem}`, {
    ...effect,
    hint: ["to see the changes: ", proa`kv history ${optionWords("prefix", prefix)} --since ${revision}`],
  });
}

/**
 * Records that the check has failed, and goes back until a deployment is in effect that has not. Each step is one revision.
 * It keeps the hotfixes, so the result is the same whether a hotfix lands just before or just after the undo.
 */
export async function rejectApply(client: CheckClient, applied: CheckedApply, message: string): Promise<Rejection> {
  const { prefix, hasWritten, pin } = applied;
  const kept = new Map<string, Uint8Array>();
  let outcome: Rejection | null = null;
  const undo = async (revision: number, onlyInEffect: boolean): Promise<Rejection> => {
    const target = { prefix, revision, pin, onlyInEffect, keepsHotfixes: true };
    const { skipped, revisions } = await undoRevision(client, target, { asDeployment: true, message });
    for (const key of skipped) kept.set(keyText(key), key);
    const isOverwritten = revisions === 0 && skipped.length > 0 && outcome === null;
    return isOverwritten ? { kind: "overwritten" } : { kind: "undone", kept: [...kept.values()] };
  };
  let step: UndoStep = { revision: hasWritten ? applied.revision : null, earlier: null };
  try {
    const own = await record(client, applied, "failed");
    if (own === null) {
      if (!hasWritten) return { kind: "unchanged" };
      if (await isDeployedOver(client, applied)) return { kind: "replaced" };
      return await undo(applied.revision, false);
    }
    for (let below = own.revision + 1; ;) {
      const deployed = await deployedPrefixOf(client, applied);
      const current = inEffect(deployed);
      if (current?.check !== "failed" || current.revision >= below) {
        if (outcome !== null) return outcome;
        return { kind: current?.revision !== own.revision ? "replaced" : hasWritten ? "accepted" : "unchanged" };
      }
      const { revision, number } = current;
      step = { revision, earlier: revision === own.revision ? null : number };
      try {
        outcome = await undo(revision, true);
      } catch (error) {
        const isRefused = error instanceof ProaError && error.code === "PRECONDITION_FAILED";
        if (!isRefused || inEffect(await deployedPrefixOf(client, applied))?.revision === revision) throw error;
      }
      below = revision;
    }
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    return { kind: "stuck", error, ...step };
  }
}

/**
 * Returns the deployment that the check has tested. Null if it is not recorded: below feature level 10, after an
 * erasure, and for a user who may write only a part of the prefix.
 */
async function record(client: CheckClient, applied: CheckedApply, check: CheckState): Promise<StoredDeployment | null> {
  const { wanted, revision, hasWritten, pin } = applied;
  const deployed = await deployedPrefixOf(client, applied);
  const own = numbered(deployed, numberAt(deployed, revision));
  if (own === null || (hasWritten && own.revision !== revision)) return null;
  if ((own.check ?? "accepted") === "accepted") return own;
  const operation = { prefix: wanted.prefix, restores: 0, undoneTo: 0, subject: own.revision, check };
  try {
    await client.txn({ then: [], [withRecords]: written(writeDeployment, operation) }, pin.add({}));
    return own;
  } catch (error) {
    if (error instanceof ProaError && error.code === "FORBIDDEN" && !hasWritten) return null;
    throw error;
  }
}

async function deployedPrefixOf(client: CheckClient, { wanted, pin }: CheckedApply): Promise<DeployedPrefix> {
  const { prefix } = wanted;
  const prefixes = await readDeployments(client, { start: prefix, end: prefixEnd(prefix) }, pin.add({}));
  return prefixes.find((one) => compareBytes(one.prefix, prefix) === 0) ?? { prefix, ownership: [], deployments: [] };
}

function inEffect(deployed: DeployedPrefix): StoredDeployment | null {
  return numbered(deployed, numberAt(deployed));
}

/** Without a record, only the marks of the writes show a later deployment. One that starts during the undo goes unseen. */
async function isDeployedOver(client: CheckClient, { wanted, revision, pin }: CheckedApply): Promise<boolean> {
  const options = pin.add({});
  const { changes } = await planApply(client, wanted, { revision: null, options });
  const later = await withLastWrite(
    client,
    changes,
    options,
    ({ modRevision, annotation }) => modRevision > revision && annotation?.isDeployment === true,
  );
  return later.length > 0;
}
