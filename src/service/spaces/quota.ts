/**
 * Space quotas. The leader rejects writes that would grow a full space. Reads and writes that free space are allowed.
 */
import { ProaError } from "../../lib/errors.ts";
import { groupZero, type ServedGroup } from "../group.ts";

/**
 * The error if `commands` would exceed the quota. Null otherwise, without a quota, or if this node is not the leader.
 */
export function quotaProblem({ node, group }: ServedGroup, commands: Uint8Array): ProaError | null {
  const space = group === groupZero ? null : node.spaces.byId(group);
  if (space === null || space.quotaBytes === 0) return null;
  const { role, bytes } = node.view(group);
  // Commands add less than their own length, so the exact growth is computed only for a nearly full space.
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

/** The suggested new quota: twice the current one, or more if needed. */
function raised(quotaBytes: number, needed: number): number {
  return 2 * (needed > 2 * quotaBytes ? needed : quotaBytes);
}
