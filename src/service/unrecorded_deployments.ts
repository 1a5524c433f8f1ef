/**
 * Compatibility (0.7.0): its apply and its undo mark a transaction as a deployment, but name neither a prefix nor types. In a
 * deployed prefix, such a write would be no hotfix and no kept deployment, and would leave the types of other values. The type
 * guard therefore refuses it. A newer client ends each such transaction with records, even if the list is empty.
 */
import { ProaError } from "../lib/errors.ts";
import { displayKey } from "../lib/text/key_text.ts";
import type { TypeIndex } from "../store/groups/mod.ts";
import { CommandCursor, decodeOnce, decodeTxn, keyBytes, readOnce, someCommand } from "../wire/mod.ts";

/** The first key that satisfies `matches`, and that a marked transaction without records may put or delete. */
export function unrecordedKeyIn(
  commands: Uint8Array,
  index: TypeIndex,
  matches = (key: string): boolean => index.isDeployed(key) || index.recordOf(key) !== null,
): string | null {
  for (const command = new CommandCursor(commands); command.next();) {
    let found: string | null = null;
    if (command.kind === "txn" && command.annotation?.isDeployment === true) {
      const txn = decodeTxn(command.body());
      found = keyInBranch(txn.then, matches) ?? keyInBranch(txn.else, matches);
    } else if (command.kind === "once") {
      found = unrecordedKeyIn(readOnce(command.body()).commands, index, matches);
      // The retry of an applied request must get its result.
      if (found !== null && !index.isNewRequest(decodeOnce(command.body()))) found = null;
    }
    if (found !== null) return found;
  }
  return null;
}

function keyInBranch(branch: Uint8Array, matches: (key: string) => boolean): string | null {
  if (someCommand(branch, ({ kind }) => kind === "types" || kind === "deployment")) return null;
  for (const operation = new CommandCursor(branch); operation.next();)
    if ((operation.kind === "put" || operation.kind === "delete") && matches(operation.keyText()))
      return operation.keyText();
  return null;
}

export function unrecordedError(key: string): ProaError {
  const problem = "a newer proa has deployed its prefix, and this client records neither deployments nor types";
  return new ProaError(
    "INVALID_REQUEST",
    { action: `deploy ${displayKey(keyBytes(key))}`, problem },
    { reason: "wrong_type", hint: "nothing was changed; upgrade this command or library to the release of the nodes" },
  );
}
