/** `GET` and `PATCH /v1/settings`: the settings that hold for the whole cluster (docs/reference/http.md). */
import { invalidRequestTo } from "../../../lib/errors.ts";
import { isRecord } from "../../../lib/json.ts";
import { changeSettings, readSettings } from "../../../service/cluster/settings.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import { settingNames, type Settings } from "../../../wire/mod.ts";
import type { Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

const invalid = invalidRequestTo("change settings", `the settings are ${settingNames.join(", ")}`);

const bodyBytesMax = 64 * 1024;

export const getSettings: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  return jsonResponse(exchange.context, { status: 200 }, await readSettings(exchange));
};

/** Answers with all settings as they are afterwards. */
export const patchSettings: Handler = async (exchange) => {
  const { context, request, deadline } = exchange;
  parseQuery(exchange.target.query, []);
  const wanted = { action: "change settings", what: "the body", bytesMax: bodyBytesMax, deadline };
  const settings = settingsOf(jsonOfBody(await context.bodies.receive(request, wanted), wanted));
  await changeSettings(exchange, settings);
  return jsonResponse(context, { status: 200 }, await readSettings(exchange));
};

function settingsOf(body: unknown): Partial<Settings> {
  if (!isRecord(body)) throw invalid("the body is not a JSON object");
  const settings: { -readonly [Name in keyof Settings]?: number } = {};
  for (const [key, value] of Object.entries(body)) {
    const name = settingNames.find((known) => known === key);
    if (name === undefined) throw invalid(`there is no setting ${JSON.stringify(key)}`);
    if (typeof value !== "number") throw invalid(`${name} is not a number`);
    settings[name] = value;
  }
  return settings;
}
