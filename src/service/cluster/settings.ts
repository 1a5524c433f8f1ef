/** Reads and changes the replicated settings of a space. */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { readResult, readSettingsResponse, type Settings, writeSet, writeSettingsQuery } from "../../wire/mod.ts";
import { type Call, query, submit } from "../call.ts";
import { operation } from "../operation.ts";

export function readSettings(call: Call): Promise<Settings> {
  return query(call, "linearizable", writeSettingsQuery, readSettingsResponse);
}

export const changeSettings = operation<Partial<Settings>>({
  action: "change settings",
  need: "root",
  audit: (settings) => ({ event: "settings", settings }),
  async run(call, settings) {
    const { history_age: age, ...others } = settings;
    // Turning off an age that is not set must not raise the feature level.
    const isAgeUnchanged = age === 0 && (await readSettings(call)).history_age === 0;
    if (isAgeUnchanged && Object.keys(others).length === 0) return;
    const writer = new ByteWriter();
    writeSet(writer, isAgeUnchanged ? others : settings);
    await submit(call, { kind: "write", consistency: "linearizable", count: 1, body: writer.peek() }, readResult);
  },
});
