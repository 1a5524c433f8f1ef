/** A problem that a check has found. */
import type { Hint } from "../lib/errors.ts";

/**
 * How urgent a finding is. Whether the cluster is healthy is a separate question, which `assessHealth` decides.
 * - `critical`: the cluster is unavailable, has lost data, or has an alarm.
 * - `warning`: the cluster is available but at risk.
 * - `advice`: it could be better; nothing is wrong.
 */
export type Severity = "critical" | "warning" | "advice";

/** The field names are those of the JSON of `proa doctor`, and are a contract. The JSON calls `check` `name`. */
export interface Finding {
  readonly severity: Severity;
  /** The stable name of the check. */
  readonly check: string;
  /** The affected nodes; empty if the finding concerns all nodes or none. */
  readonly nodes: readonly number[];
  /** Whether the finding concerns only the local machine. */
  readonly here: boolean;
  /** A sentence without a full stop. */
  readonly message: string;
  /** The suggested fix. Words in capitals are placeholders. */
  readonly command: Hint;
  /** Set if the command runs on another machine, where the flags of this connection mean nothing. Not in the JSON. */
  readonly runsElsewhere?: boolean;
  /** The nodes on whose hosts the command must run. Absent if any client can run it. Not in the JSON. */
  readonly runsOn?: readonly number[];
}

/** A suggested command, and where it must run. */
export type Fix = Pick<Finding, "command" | "runsOn">;

interface FindingJson extends Omit<Finding, "check" | "runsElsewhere" | "runsOn"> {
  readonly command: string;
  readonly name: string;
}

/** A finding as `proa doctor --json` prints it. */
export function findingJson({ severity, check, nodes, here, message }: Finding, command: string): FindingJson {
  return { severity, name: check, nodes, here, message, command };
}

/** Whether the finding makes `proa doctor` exit with 7. */
export function needsAttention({ severity }: Finding): boolean {
  return severity !== "advice";
}

const ranks: Record<Severity, number> = { critical: 0, warning: 1, advice: 2 };

/** Sorts by descending severity. Equal findings keep the order of the checks. */
export function sortBySeverity(findings: readonly Finding[]): readonly Finding[] {
  return findings.toSorted((a, b) => ranks[a.severity] - ranks[b.severity]);
}
