/** Bugs in running a job once per period. The whole-node simulator finds those that name no test. */
import type { Mutant } from "./mutant.ts";

export const periodMutants: readonly Mutant[] = [
  mutant("a claim is compared with the arrival, not with the period", ">= skipped.period.getTime()", ">= dueMs"),
  mutant("the record is not read again under the lock", "isClaimed(record) ? skipped :", "false ? skipped :"),
  mutant(
    "the host's clock decides",
    "await call.overHttp({ timeoutMs, signal }, (http) => clusterTime(http, claimedMs - skewMsMax))",
    "call.platform.wallTime()",
  ),
  mutant("an early host does not wait for its period", "dueMs - arrival.nowMs,", "0,"),
  mutant(
    "a lost lock undoes the claim",
    "if (hasStarted && lock.lost.aborted) throw error;",
    "",
    "left the key of its lock in place",
  ),
  mutant(
    "an undo deletes the previous record",
    "previous === null ? { delete: key }",
    "true ? { delete: key }",
    "restores the previous record",
  ),
  mutant("an undo is not fenced", "hasStarted ? [fence] : []", "[]", "after its lock was revoked"),
  mutant(
    "a claim with an unknown outcome stays",
    "if (hasStarted && lock.lost.aborted)",
    "if (!hasStarted || lock.lost.aborted)",
    "whose response was lost",
  ),
  mutant("the latest clock decides", "medians.findLast(", "medians.find(", "outvoted while another node is down"),
];

function mutant(name: string, find: string, replace: string, title?: string): Mutant {
  const bug = { name: `period: ${name}`, edits: [{ file: "src/client/once_per.ts", find, replace }] };
  return title === undefined
    ? { ...bug, isWhole: true }
    : { ...bug, scenario: { file: "test/client/once_per_test.ts", title } };
}
