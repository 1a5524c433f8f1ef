/** Checks the configuration file and the audit log that `proa node start --existing` would use. Changes nothing. */
import { existsSync } from "node:fs";
import { dirname, resolve, sep } from "node:path";
import { ProaError } from "../../../src/lib/errors.ts";
import { auditObstacles } from "../../../src/server/checks/state_files.ts";
import { readStartRecord } from "../../../src/server/start_record.ts";
import { accessError, type CheckedDirectory, type Obstacle, rejectObstacles } from "../../../src/storage/mod.ts";
import { combineStarts } from "../../config/remembered.ts";
import { valuesOf } from "../../config/resolve.ts";
import { withRecordedSecurity } from "../../config/start_settings.ts";

export interface RememberedFiles {
  readonly obstacles: readonly Obstacle[];
  /** Whether the directory may come from another host: the audit log's folder and all other outside files are absent. */
  readonly mayBeCopy: boolean;
}

export async function checkRememberedFiles(checked: CheckedDirectory): Promise<RememberedFiles> {
  const { directory } = checked;
  const isOutside = (path: string): boolean => !path.startsWith(directory + sep);
  try {
    const record = readStartRecord(directory);
    const config = typeof record?.config === "string" ? resolve(directory, record.config) : undefined;
    if (config !== undefined) rejectObstacles([accessError(checked, config, "read")]);
    const { sources } = await combineStarts({ typed: { existing: true }, env: {}, file: null }, directory, record);
    const { auditLog, cert, clusterKeyFile } = valuesOf(await withRecordedSecurity(sources, directory));
    if (auditLog === undefined) return { obstacles: [], mayBeCopy: false };
    const paths = [dirname(auditLog) + sep, config, cert, clusterKeyFile].filter((path) => path !== undefined);
    return {
      obstacles: auditObstacles(checked, auditLog),
      mayBeCopy: isOutside(auditLog) && !paths.filter(isOutside).some((path) => existsSync(path)),
    };
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    return { obstacles: [error], mayBeCopy: false };
  }
}
