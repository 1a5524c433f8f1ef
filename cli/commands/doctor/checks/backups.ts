/** Scheduled backups that are failing, overdue or paused. */
import type { Examination } from "../examination.ts";
import type { Finding } from "../finding.ts";
import { quoteWord } from "../../../../src/lib/shell_quote.ts";

export function backupFindings({ backup }: Examination): readonly Finding[] {
  if (!backup) return [];
  const { state, last, error, to } = backup;
  const minutes = Math.floor((backup.age_ms ?? 0) / 60_000);
  const age = last === null ? "no complete backup is recorded" : `the last complete backup is ${minutes} minutes old`;
  const finding = (message: string, command = "proa snapshot status"): readonly Finding[] => [
    { severity: "warning", check: "backups", nodes: [], here: false, message, command },
  ];
  if (state === "failing") return finding(`scheduled backups fail, and ${age}: ${error ?? ""}`);
  if (state === "overdue") return finding(`the scheduled backup is overdue: ${age}`);
  if (state !== "paused") return [];
  const resume = `proa cluster set ${quoteWord(`backup_to=${to ?? ""}`)}`;
  return finding("scheduled backups are paused, because this cluster was restored or recovered", resume);
}
