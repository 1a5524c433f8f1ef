/** Reads and changes the replicated settings of a space. */
import { written } from "../../lib/byte_writer.ts";
import { readResult, readSettingsResponse, type Settings, writeSet, writeSettingsQuery } from "../../wire/mod.ts";
import { type Call, query, submit } from "../call.ts";
import { operation } from "../operation.ts";
import { mapSettings, type SettingValues, storedSettings } from "../../lib/cluster_settings.ts";

export function readSettings(call: Call): Promise<Settings> {
  return query(call, "linearizable", writeSettingsQuery, readSettingsResponse);
}

export const changeSettings = operation<Partial<Settings>>({
  action: "change settings",
  need: "root",
  audit: (settings) => ({ event: "settings", settings }),
  async run(call, settings) {
    // Turning off a setting that is off must not raise the feature level.
    const turnsOff = Object.keys(storedSettings(settings)).length < Object.keys(settings).length;
    const current: SettingValues = turnsOff ? storedSettings(await readSettings(call)) : {};
    const changes = {
      ...mapSettings(settings, (value, _, name) => (name in current ? value : undefined)),
      ...storedSettings(settings),
    };
    if (turnsOff && Object.keys(changes).length === 0) return;
    const body = written(writeSet, changes);
    await submit(call, { kind: "write", consistency: "linearizable", count: 1, body }, readResult);
  },
});
