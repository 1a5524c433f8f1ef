/** `GET` and `PATCH /v1/settings`: the cluster-wide settings (docs/reference/http.md). */
import { changeBackupSettings, readBackupSettings, checkBackupSettings } from "../../../service/backup/settings.ts";
import { changeSettings, readSettings } from "../../../service/cluster/settings.ts";
import { spaceSettings } from "../../../wire/mod.ts";
import type { Exchange } from "../request/exchange.ts";
import { jsonResponse, warnAbout } from "../request/responses.ts";
import { afterChange } from "../../../service/call.ts";
import { routeHandlers } from "../request/handlers.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import { mapSettings, parseSettings, settingsJson, storedSettings } from "../../../lib/cluster_settings.ts";

export const settingsHandlers = routeHandlers({ "GET /v1/settings": getSettings, "PATCH /v1/settings": patchSettings });

async function getSettings(exchange: Exchange): Promise<ServerResponse> {
  const values = { ...(await readSettings(exchange)), ...readBackupSettings(exchange) };
  return jsonResponse(exchange.context, { status: 200 }, settingsJson(storedSettings(values)));
}

/** Responds with all settings after the change. */
async function patchSettings(exchange: Exchange, { body }: { readonly body: unknown }): Promise<ServerResponse> {
  const values = parseSettings(body, warnAbout(exchange));
  const settings = spaceSettings(values);
  const backup = mapSettings(values, (value, _, name) => (name in settings ? undefined : value));
  const changesBackups = Object.keys(backup).length > 0;
  await checkBackupSettings(backup);
  await (changesBackups ? changeBackupSettings(exchange, backup) : changeSettings(exchange, settings));
  if (changesBackups && Object.keys(settings).length > 0) await afterChange(changeSettings(exchange, settings));
  return afterChange(getSettings(exchange));
}
