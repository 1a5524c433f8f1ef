/** Runs every check. The checks send no requests and also run in a browser, as part of the dashboard. */
import { agreementFindings, levelFindings } from "./checks/agreement.ts";
import { alarmFindings } from "./checks/alarms.ts";
import { backupFindings } from "./checks/backups.ts";
import { certificateFindings, rotationFindings } from "./checks/certificates.ts";
import { clockFindings } from "./checks/clocks.ts";
import { followerFindings } from "./checks/followers.ts";
import { quorumFindings } from "./checks/quorum.ts";
import { replicaStateFindings } from "./checks/replica_states.ts";
import { resourceFindings } from "./checks/resources.ts";
import { settingFindings } from "./checks/settings.ts";
import { spaceFindings } from "./checks/spaces.ts";
import type { Examination } from "./examination.ts";
import { type Finding, sortBySeverity } from "./finding.ts";
import { withFlagsReminder } from "./fixes.ts";

/** Pure functions. Causes come before their symptoms. */
const checks: readonly ((examination: Examination) => readonly Finding[])[] = [
  alarmFindings,
  replicaStateFindings,
  agreementFindings,
  quorumFindings,
  spaceFindings,
  followerFindings,
  resourceFindings,
  settingFindings,
  clockFindings,
  certificateFindings,
  rotationFindings,
  backupFindings,
  levelFindings,
];

/** All findings, most severe first. */
export function diagnose(examination: Examination): readonly Finding[] {
  return sortBySeverity(checks.flatMap((check) => check(examination)).map(withFlagsReminder));
}
