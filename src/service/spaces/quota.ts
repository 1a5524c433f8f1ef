/**
 * Space quotas. The leader rejects writes that would grow a full space. Reads and writes that free space are allowed.
 */
import { ProaError } from "../../lib/errors.ts";
import type { Steps } from "../../lib/steps.ts";
import type { WriteCheck } from "../../store/groups/mod.ts";
import { groupZero, type ServedGroup } from "../group.ts";

/**
 * The check that `commands` must pass before they are proposed. Commands add less than their own length, so only a
 * nearly full space needs a check.
 */
export function quotaCheck({ node, group }: ServedGroup, { length }: Uint8Array): WriteCheck | null {
  const quotaBytes = group === groupZero ? 0 : (node.spaces.byId(group)?.quotaBytes ?? 0);
  if (quotaBytes === 0 || node.view(group).bytes + length <= quotaBytes) return null;
  return (commands) => quotaProblem({ node, group }, commands);
}

function* quotaProblem({ node, group }: ServedGroup, commands: Uint8Array): Steps<ProaError | null> {
  const growth = yield* node.growthBy(group, commands);
  const space = node.spaces.byId(group);
  const { bytes } = node.view(group);
  if (space === null || space.quotaBytes === 0 || growth <= 0 || bytes + growth <= space.quotaBytes) return null;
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
