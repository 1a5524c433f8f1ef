/**
 * Decides whether a write fits the quota of its space. The quota counts only the live keys and values, so the past of a deployed
 * prefix never displaces them. That past and the types have a separate limit, which rejects only the writes that add records.
 */
import type { Steps } from "../lib/async/steps.ts";
import { proa, ProaError } from "../lib/errors.ts";
import type { ServedGroup } from "./group.ts";

type Usage = Readonly<Record<"bytes" | "keptBytes" | "typeBytes", number>>;

/** Kept values and types may take this much more than the quota. It exceeds what the writes between deployments can keep. Bytes. */
const recordAllowanceBytes = 128 * 1024 * 1024;
/** Other keys may have taken the room that a deployment has freed. Those keys and the restored keys each fit into the quota. */
const rollbackFactor = 2;

/** False if commands of `length` bytes certainly fit. Commands add less than their own length. */
export function mayExceed(quotaBytes: number, { bytes, keptBytes, typeBytes }: Usage, length: number): boolean {
  return bytes + length > quotaBytes || keptBytes + typeBytes > quotaBytes + recordAllowanceBytes;
}

/** Null if the commands fit. */
export function* quotaError({ node, group }: ServedGroup, commands: Uint8Array): Steps<ProaError | null> {
  const { bytes: growth, addsRecords, isRollback } = yield* node.growthBy(group, commands);
  const space = node.spaces.byId(group);
  if (space === null || space.quotaBytes === 0) return null;
  const { name, quotaBytes } = space;
  const { bytes, keptBytes, typeBytes } = node.view(group);
  const factor = isRollback ? rollbackFactor : 1;
  const raising = (needed: number) =>
    ["raise the quota: ", proa`space set ${name} --quota ${suggestedQuota(quotaBytes, needed)}`] as const;
  if (growth > 0 && bytes + growth > factor * quotaBytes) {
    // Longer commands may not fit even into an empty space.
    const deletion = commands.length <= quotaBytes ? ["delete keys: ", proa`kv del --space ${name} KEY`, ", or "] : [];
    return new ProaError(
      "QUOTA_EXCEEDED",
      `Cannot write: it adds ${growth} bytes, and the space ${name} has ${bytes} of its quota of ${quotaBytes}`,
      { hint: [...deletion, ...raising(bytes + growth)] },
    );
  }
  const recordBytes = keptBytes + typeBytes;
  const recordBytesMax = quotaBytes + recordAllowanceBytes;
  if (!addsRecords || recordBytes <= factor * recordBytesMax) return null;
  return new ProaError(
    "QUOTA_EXCEEDED",
    `Cannot write: the kept deployments and types of the space ${name} take ${recordBytes} bytes, and its quota allows ${recordBytesMax}`,
    {
      hint: [
        ...raising(recordBytes - recordAllowanceBytes),
        ", or discard all earlier deployments, which prevents their rollback: ",
        proa`cluster compact --erase --space ${name}`,
      ],
    },
  );
}

/** The suggested new quota: twice the current one, or more if needed. */
function suggestedQuota(quotaBytes: number, needed: number): number {
  return 2 * (needed > 2 * quotaBytes ? needed : quotaBytes);
}
