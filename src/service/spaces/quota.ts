/** The quota of a space: its leader refuses what would add to a space that is full. What frees room passes, and so does all that reads. */
import { ProaError } from "../../lib/errors.ts";
import { groupZero, type ServedGroup } from "../group.ts";

/** Why commands may not be proposed; null: they may. Without a quota, and where this node does not lead, it says nothing. */
export function quotaProblem({ node, group }: ServedGroup, commands: Uint8Array): ProaError | null {
  const space = group === groupZero ? null : node.spaces.byId(group);
  if (space === null || space.quotaBytes === 0) return null;
  const { role, bytes } = node.view(group);
  // They add less than their own length, so that only a space that is nearly full has to look at what they replace.
  if (role !== "leader" || bytes + commands.length <= space.quotaBytes) return null;
  const growth = node.growthBy(group, commands);
  if (growth <= 0 || bytes + growth <= space.quotaBytes) return null;
  const { name, quotaBytes } = space;
  return new ProaError(
    "QUOTA_EXCEEDED",
    `Cannot write: it adds ${growth} bytes, and the space ${name} has ${bytes} of its quota of ${quotaBytes}`,
    {
      hint:
        `delete keys: proa kv del --space ${name} KEY, or raise the quota: proa space set ${name} ` +
        `--quota ${raised(quotaBytes, bytes + growth)}`,
    },
  );
}

/** Twice the quota; or more, where that would not be enough. */
function raised(quotaBytes: number, needed: number): number {
  return 2 * (needed > 2 * quotaBytes ? needed : quotaBytes);
}
