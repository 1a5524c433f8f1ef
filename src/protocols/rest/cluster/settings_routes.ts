/** `GET` and `PATCH /v1/settings`: the cluster-wide settings (docs/reference/http.md). */
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { invalidRequest, invalidRequestTo } from "../../../lib/errors.ts";
import { isRecord } from "../../../lib/json.ts";
import {
  backupSettingNames,
  changeBackupSettings,
  parseBackupSettings,
  readBackupSettings,
} from "../../../service/backup/settings.ts";
import { changeSettings, readSettings } from "../../../service/cluster/settings.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import { settingBounds, settingNames, type Settings, settingsJson, writeSet } from "../../../wire/mod.ts";
import type { Exchange } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { afterChange } from "../../../service/call.ts";
import { durationMs } from "../../../lib/duration.ts";
import { routeHandlers } from "../request/handlers.ts";
import type { ServerResponse } from "../../../net/http/response.ts";

const invalid = invalidRequestTo(
  "change settings",
  `the settings are ${[...settingNames, ...backupSettingNames].join(", ")}`,
);

const bodyBytesMax = 64 * 1024;

export const settingsHandlers = routeHandlers({ "GET /v1/settings": getSettings, "PATCH /v1/settings": patchSettings });

async function getSettings(exchange: Exchange): Promise<ServerResponse> {
  const settings = settingsJson(await readSettings(exchange));
  return jsonResponse(exchange.context, { status: 200 }, { ...settings, ...readBackupSettings(exchange) });
}

/** Responds with all settings after the change. */
async function patchSettings(exchange: Exchange): Promise<ServerResponse> {
  const { context, request, deadline } = exchange;
  const bodyRequest = { action: "change settings", what: "the body", bytesMax: bodyBytesMax, deadline };
  const body = jsonOfBody(await context.bodies.receive(request, bodyRequest), bodyRequest);
  if (!isRecord(body)) throw invalid("the body is not a JSON object");
  const settings = settingsOf(body);
  const backup = await parseBackupSettings(body);
  const changesStore = backup === null || Object.keys(settings).length > 0;
  if (changesStore) writeSet(new ByteWriter(), settings); // checks the bounds before either part is applied
  await (backup === null ? changeSettings(exchange, settings) : changeBackupSettings(exchange, backup));
  if (backup !== null && changesStore) await afterChange(changeSettings(exchange, settings));
  return afterChange(getSettings(exchange));
}

function settingsOf(body: Readonly<Record<string, unknown>>): Partial<Settings> {
  const settings: { -readonly [Name in keyof Settings]?: number } = {};
  for (const [key, value] of Object.entries(body)) {
    if (backupSettingNames.some((known) => known === key)) continue;
    const name = settingNames.find((known) => known === key);
    if (name === undefined) throw invalid(`there is no setting ${JSON.stringify(key)}`);
    if (name === "history_age") settings[name] = ageSecondsOf(value);
    else if (typeof value === "number") settings[name] = value;
    else throw invalid(`${name} is not a number`);
  }
  return settings;
}

function ageSecondsOf(value: unknown): number {
  const text = String(value).trim().toLowerCase();
  const ageMs = ["none", "off", "0"].includes(text) ? 0 : typeof value === "string" ? durationMs(value.trim()) : null;
  if (ageMs !== null && ageMs <= 1000 * settingBounds.history_age.max) return Math.ceil(ageMs / 1000);
  throw invalidRequest(
    "change settings",
    "history_age must be a duration of up to 3650d, or none",
    "proa cluster set history_age=24h",
  );
}
