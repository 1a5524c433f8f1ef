/** Keeps the progress of the scrub in the data directory, so that a restart neither repeats nor postpones a pass. */
import { join } from "node:path";
import { unlessFailed } from "../lib/errors.ts";
import { isRecord, parseJson } from "../lib/json.ts";
import { readStateFile, scrubFile, writeStateFile } from "../storage/mod.ts";
import { defaultScrubTimes, type ScrubRecord, type ScrubSchedule } from "../store/groups/mod.ts";

const noRecord: ScrubRecord = { last: null, running: null };
const passFields = ["startedAt", "endedAt", "bytes", "repaired", "unrepaired"];

/** A file that cannot be read or written is ignored. So is the record of other data, as after a recovery by 0.4.0. */
export function scrubScheduleOf(directory: string, directoryNumber: number): ScrubSchedule {
  const path = join(directory, scrubFile);
  const json = parseJson(Buffer.from(unlessFailed(() => readStateFile(path)) ?? ""));
  return {
    ...defaultScrubTimes,
    record: isScrubRecord(json) && json["directory"] === directoryNumber ? json : noRecord,
    save({ last, running }) {
      const text = `${JSON.stringify({ format: 1, directory: directoryNumber, last, running })}\n`;
      unlessFailed(() => writeStateFile(path, text));
    },
  };
}

function isScrubRecord(json: unknown): json is ScrubRecord & Readonly<Record<string, unknown>> {
  const isPass = (pass: unknown, names: readonly string[]): boolean =>
    pass === null || (isRecord(pass) && names.every((name) => isCount(pass[name])));
  return (
    isRecord(json) &&
    json["format"] === 1 &&
    isPass(json["last"], passFields) &&
    isPass(json["running"], [...passFields, "group", "segment"])
  );
}

/** The limit is the latest time that a `Date` can hold. */
function isCount(value: unknown): boolean {
  return typeof value === "number" && Number.isInteger(value) && value >= 0 && value <= 8.64e15;
}
