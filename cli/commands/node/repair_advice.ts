/** Gives the error of a refused start or of a check the one command that repairs the directory. Loaded only after a failure. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { proa, ProaError, unlessFailed } from "../../../src/lib/errors.ts";
import { identityForRepair, restorableFiles } from "../../../src/recovery/local_repair.ts";
import { directoryInUse, encodeIdentity, identityFile, incompleteMarks, isDamage } from "../../../src/storage/mod.ts";
import type { Context } from "../../context.ts";
import { repairHint } from "./corrupt_data.ts";
import { type Addresses, knownAddresses, peersIn } from "./known_peers.ts";

/**
 * Keeps the error as it is if a repair cannot help, or if no other member is known. `given` has the addresses in the flags of
 * a start. A corrupt identity can cause almost any error, such as a wrong id or an empty directory, so all are examined.
 */
export function withRepairAdvice(error: unknown, data: string, context: Context, given: Addresses = {}): unknown {
  if (!(error instanceof ProaError) || error.code === "LOCAL_RESOURCE") return error;
  const directory = resolve(data);
  const location = { runtime: context.runtime, directory };
  if (unlessFailed(() => directoryInUse(location)) === true) return error;
  const identity = unlessFailed(() => identityForRepair(location));
  if (identity === null) return error;
  const files = restorableFiles(location)
    .map((name) => (name === identityFile ? `${name}, which held ${encodeIdentity(identity).trim()},` : name))
    .join(" and ");
  const command = proa`node repair --data ${directory}`;
  if (files !== "") return error.with({ hint: [`put back the lost or corrupt ${files} with this command: `, command] });
  // No other voter has the writes of a sole voter, and the error has its own advice.
  if (!isDamage(error) || error.reason === "log_incomplete") return error;

  const isKnown = knownAddresses(directory, identity.nodeId, context).peers.length > 0;
  const endpoints = isKnown ? [] : peersIn(given, identity.nodeId);
  if (!isKnown && endpoints.length === 0 && !existsSync(join(directory, incompleteMarks.repair))) return error;
  // A corrupt format number looks like that of a newer version, and a corrupt owner like another node's file.
  const otherCause =
    error.code === "DATA_FOREIGN" && error.subject !== undefined
      ? [...error.hintParts, ". If it is corrupt instead, "]
      : [];
  return error.with({ hint: [...otherCause, ...repairHint(directory, endpoints)] });
}
