/**
 * Revokes the listed certificates of a user whose removal has not revoked them.
 * Format (0.7.0): below the feature level `renewal`, the removal of a user changes no records.
 */
import { ProaError } from "../../lib/errors.ts";
import { featureLevels, type RulesChange } from "../../wire/mod.ts";
import { awaitApplied, type Call, catchUp } from "../call.ts";
import { groupZero } from "../group.ts";
import { ownCaller } from "./access.ts";
import { endTest, issuedIn, keyOf, type StoredCertificate } from "./certificate_records.ts";
import { revokeCertificate } from "./certificates.ts";

/** Call it before `changes`, so that no added user inherits a certificate. */
export async function revokeBeforeAddition(call: Call, changes: readonly RulesChange[]): Promise<void> {
  const names = changes.flatMap((change) => (change.kind === "addUser" ? change.name : []));
  if (names.length === 0) return;
  await catchUp(call);
  const { enabled } = call.context.access.rules;
  // A record with a key is newer than the removal. An operator may list certificates before it introduces users.
  await revokeWithoutUser(call, names, (one) => (keyOf(one) ?? one.admittedKey) === undefined && (enabled || !!one.ca));
}

/** Call it after `changes`. The removal stands if this fails, and {@link revokeBeforeAddition} then completes it. */
export async function revokeAfterRemoval(call: Call, changes: readonly RulesChange[]): Promise<void> {
  const names = changes.flatMap((change) => (change.kind === "deleteUser" ? change.name : []));
  if (names.length === 0 || call.context.node.view(groupZero).level >= featureLevels.renewal) return;
  try {
    await awaitApplied(call);
    await revokeWithoutUser(call, names, () => true);
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
  }
}

/** The node acts in its own name, because the caller may have removed itself. */
async function revokeWithoutUser(
  call: Call,
  names: readonly string[],
  isSelected: (certificate: StoredCertificate) => boolean,
): Promise<void> {
  const { node, access, platform } = call.context;
  const unused = names.filter((name) => !access.rules.users.has(name));
  const listed = issuedIn(node.records).filter((one) => unused.includes(one.name ?? "") && isSelected(one));
  if (listed.length === 0) return;
  const hasEnded = endTest(node.records, platform.cryptography, platform.wallTime());
  for (const { serial } of listed.filter((one) => !hasEnded(one)))
    await revokeCertificate({ ...call, caller: ownCaller }, { serial: `0x${serial}` });
}
