/** The settings that a start uses, for `proa node start` and the commands that describe it. Writes nothing. */
import { join } from "node:path";
import { defaultDataDirectory } from "../../src/host/state_paths.ts";
import { memoryLimit } from "../../src/runtime/memory_limit.ts";
import { securityFile } from "../../src/storage/mod.ts";
import { type NodeSettingName, type NodeSettingValues, settingNames } from "../../src/server/node_settings.ts";
import { forgetsSecurity } from "./remembered.ts";
import { givenValues, type SourcedValue, sourcedSettings, type Sources, valuesOf } from "./resolve.ts";

/** The data directory that these sources select. A node of a static cluster has no default. */
export function startDirectoryOf(given: Sources): string | null {
  const { data, id, servers } = valuesOf(sourcedSettings(given));
  return data ?? ((id ?? servers) === undefined ? defaultDataDirectory(given.env) : null);
}

/** With normal settings, the allocator keeps hundreds of megabytes of freed memory under load. */
export function needsSmallMemory(values: Partial<NodeSettingValues>): boolean {
  return (values.memoryLimit ?? memoryLimit()) < 2 ** 30;
}

/** The settings of `sources`, with the security settings that the server inherits from `data`. Throws DATA_CORRUPT. */
export async function withRecordedSecurity(
  sources: Sources,
  data: string,
): Promise<Map<NodeSettingName, SourcedValue>> {
  const { inheritedSettings } = await import("../../src/server/recorded_security.ts"); // a start loads the server later
  const settings = new Map(sourcedSettings(sources));
  const inherited = forgetsSecurity(sources) ? {} : inheritedSettings(data, givenValues(sources));
  for (const name of settingNames)
    if (inherited[name] !== undefined) settings.set(name, { value: inherited[name], source: join(data, securityFile) });
  return settings;
}
