/** The refusal of a removal that cannot be sealed yet, which nodes and clients share. */
import { proa, ProaError } from "../lib/errors.ts";
import { featureLevels } from "../wire/mod.ts";

export function removalNeedsUpgradeError(name: string): ProaError {
  const reason = `below feature level ${featureLevels.seals}, voters that are cut off would keep accepting writes`;
  return new ProaError("UPGRADE_NEEDED", `Cannot remove the space ${name}: ${reason}`, {
    hint: [
      "upgrade every node, then run ",
      proa`cluster upgrade`,
      "; if voters are gone for good, make sure that they are stopped, then run ",
      proa`space rm ${name} --force`,
    ],
    final: true,
  });
}
