/** `proa cluster compact`. */
import type { Context } from "../../context.ts";
import { confirmAtTerminal, failAs } from "../../input/confirmation.ts";
import { adminOf } from "../../client/admin.ts";
import { clientOf } from "../../client/client.ts";
import type { RequestOf } from "../index.ts";
import { warn } from "../../output/output.ts";
import { listKeys } from "../../../src/client/http/kv_requests.ts";
import { nullIfFailed, proa, ProaError } from "../../../src/lib/errors.ts";
import { nodesText } from "../../../src/lib/messages/phrases.ts";

export async function compact({ revision, erase, yes }: RequestOf<"cluster compact">, context: Context): Promise<void> {
  const limit = revision === undefined ? "the current revision" : `revision ${revision}`;
  const history = erase ? "the history and the deployments" : "the history";
  const question = `Discard ${history} of the space ${context.globals.space ?? "default"} before ${limit}?`;
  try {
    await confirmAtTerminal({ yes }, context.output, async () => {
      if (revision !== undefined && !erase) await checkRevision(revision, context);
      return question;
    });
    if (erase) return await compactAndErase(revision, context);
    const result = await adminOf(context).compact(revision);
    context.output.confirmation(result, `ok the history starts at revision ${result.compacted_revision}`);
  } catch (error) {
    if (!(error instanceof ProaError) || error.code !== "FUTURE_REVISION") throw error;
    throw error.with({ hint: ["to keep only the current values: ", proa`cluster compact`] });
  }
}

/** A revision that is compacted already is no error here, so that an incomplete erasure can be repeated. */
async function compactAndErase(revision: number | undefined, context: Context): Promise<void> {
  const admin = adminOf(context);
  const result = await admin.compact(revision).catch((error: unknown) => {
    if (!(error instanceof ProaError) || error.code !== "COMPACTED" || error.revision === undefined) throw error;
    return { revision: error.revision, compacted_revision: error.revision };
  });
  const history = `the history starts at revision ${result.compacted_revision}`;
  const notErased = (reason: string, cause?: ProaError): ProaError =>
    new ProaError("OUTCOME_UNKNOWN", `The erasure is incomplete, although ${history}: ${reason}`, {
      hint: ["repeat the command when all members are healthy: ", proa`doctor`],
      cause,
    });
  const erasure = admin.erase({ revision }).catch((error: unknown) => {
    // Compatibility (0.7.0): its nodes reject the revision, and a cluster with such a node keeps no deployments.
    if (revision === undefined || !(error instanceof ProaError) || error.code !== "INVALID_REQUEST") throw error;
    return admin.erase();
  });
  const { nodes } = await erasure.catch((error: unknown) => {
    throw error instanceof ProaError
      ? notErased(error.code === "OUTCOME_UNKNOWN" ? "no response arrived in time" : error.message, error)
      : error;
  });
  const failures = nodes.flatMap(({ id, state, reason = "the erasure is still running" }) =>
    state === "done" ? [] : `node ${id}: ${reason}`,
  );
  const full = nodes.flatMap(({ id, disk_full: isFull }) => (isFull === true ? id : []));
  if (failures.length > 0) {
    const error = notErased(failures.join("; "));
    if (full.length === 0) throw error;
    throw error.with({ hint: [`free disk space on ${nodesText(full)}, and repeat the command; see `, proa`doctor`] });
  }
  const erased = nodes.map(({ id }) => id);
  context.output.confirmation(
    { ...result, erased },
    `ok ${history}, and earlier versions are erased on ${nodesText(erased)}`,
  );
  const backups = await admin.backupStatus().catch(nullIfFailed);
  const address = backups?.to ?? backups?.last?.address;
  if (address !== undefined) warn(`backups are not erased: those in ${address} can still hold the deleted values`);
}

/** Throws if the revision is compacted or in the future. Leaves a denial to the compaction, which needs more than this read. */
async function checkRevision(revision: number, context: Context): Promise<void> {
  await listKeys(clientOf(context), { revision, limit: 1, keys_only: true }).catch((error: unknown) => {
    if (!(error instanceof ProaError) || error.code !== "FORBIDDEN") failAs("compact the history")(error);
  });
}
