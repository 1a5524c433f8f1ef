/**
 * Converts the option `at` and the responses of `GET /v1/history` for the library. Compatibility (0.2.0): calls with
 * times use HTTP, where a node that does not support them rejects only that request.
 */
import { ProaError } from "../../lib/errors.ts";
import { type Moment, momentForms, parseMoment } from "../../lib/moment.ts";
import { typeName, wrongType } from "../arguments.ts";
import { invalidCall } from "../outcomes.ts";
import { systemZone } from "../system_zone.ts";
import { bytesOfJson } from "../../lib/key_text.ts";
import { KeyValue } from "./key_value.ts";
import type { HistoryPage, KeyVersion } from "./operations.ts";
import type { Json } from "../../api/types.ts";

/** Parses the option `at`. Throws INVALID_REQUEST. */
export function momentOf(at: Date | string, nowMs: number): Moment {
  if (typeof at === "string") {
    const moment = parseMoment(at, { zone: systemZone, nowMs });
    if (moment !== null && moment.kind !== "invalid") return moment;
    throw invalidCall(`Cannot read at ${JSON.stringify(at)}: ${moment?.reason ?? `expected ${momentForms}`}`);
  }
  if (typeName(at) !== "Date") throw wrongType("at", "a Date or a string", at);
  if (Number.isNaN(at.getTime())) throw invalidCall("Cannot read: at is an invalid Date");
  return { kind: "time", timeMs: at.getTime() };
}

/** Converts a response of `GET /v1/history`. */
export function historyPageOf(key: Uint8Array, page: Json<"history">): HistoryPage {
  const { revision, compacted_revision: compactedRevision, below = null } = page;
  return { revision, compactedRevision, versions: page.versions.map((json) => versionOf(key, json)), below };
}

function versionOf(key: Uint8Array, json: Json<"history">["versions"][number]): KeyVersion {
  const { mod_revision: modRevision, time } = json;
  const timeMs = typeof time === "string" ? Date.parse(time) : null;
  if ("deleted" in json) return { revision: modRevision, item: null, timeMs };
  const value = bytesOfJson("value", json);
  if (value === null) throw new ProaError("INTERNAL", "Cannot read the history: a version has no value");
  const stamps = { modRevision, createRevision: json.create_revision, version: json.version, lease: json.lease };
  return { revision: modRevision, item: new KeyValue(key, value, stamps), timeMs };
}
