/** Finds the settings for `proa config print`. Unlike a start, it accepts incomplete settings. */
import { join } from "node:path";
import type { NodeSettingName } from "../../../src/server/node_settings.ts";
import { combineStarts, lastStartOf } from "../../config/remembered.ts";
import { conflictOf, type SourcedValue, sourcedSettings, type Sources, valuesOf } from "../../config/resolve.ts";
import { needsSmallMemory, startDirectoryOf, withRecordedSecurity } from "../../config/start_settings.ts";
import { unknownVariableError } from "../../config/variables.ts";
import { warn } from "../../output/output.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { parseAddress } from "../../../src/server/addresses.ts";
import { managedMember, PkiDirectory } from "../../../src/server/managed/pki_directory.ts";
import { identityFile, readIdentity, securityFile } from "../../../src/storage/mod.ts";

type Settings = Map<NodeSettingName, SourcedValue>;

/** The settings that `proa node start` would use. Warns where that start would fail or lose a setting. */
export async function effectiveSettings(given: Sources): Promise<Settings> {
  const data = startDirectoryOf(given);
  let settings = new Map(sourcedSettings(given));
  try {
    if (data !== null) settings = await settingsIn(data, given);
  } catch (error) {
    if (!(error instanceof ProaError) || given.typed.existing === true || given.typed.resetSettings === true)
      throw error;
    warn(`the settings in the data directory are omitted: ${error.message}`);
  }
  const values = valuesOf(settings);
  if (values.memory !== "small" && needsSmallMemory(values))
    settings.set("memory", { value: "small", source: "a memory limit below 1GiB" });
  const conflict = unknownVariableError(given.env) ?? conflictOf(values);
  if (conflict !== null) warn(`a start would fail: ${conflict.message}`);
  return settings;
}

async function settingsIn(data: string, given: Sources): Promise<Settings> {
  const own = new Map(sourcedSettings(given));
  const identity = readIdentity(data);
  if (identity === null) {
    if (valuesOf(own).existing === true && !own.has("join"))
      warn(`a start would fail: this user finds no node in ${data}`);
    return own;
  }
  const { sources, dropped, missingConfig, lacksRecord } = await combineStarts(given, data, lastStartOf(data, given));
  if (dropped !== "") warn(`a start would drop these settings of the last start: ${dropped}`);
  if (missingConfig !== null)
    warn(`a start would fail: the configuration file of the last start is missing: ${missingConfig}`);
  if (lacksRecord) warn("the last start has recorded only its security settings");

  const settings = await withRecordedSecurity(sources, data);
  for (const [name, { value }] of settings) {
    const isRemembered = sources.typed[name] !== undefined && given.typed[name] === undefined;
    if (isRemembered) settings.set(name, { value, source: join(data, securityFile) });
  }
  const { id = identity.nodeId, existing } = valuesOf(own);
  if (id !== identity.nodeId) warn(`a start would fail: ${data} belongs to node ${identity.nodeId}`);
  if (existing !== true) return settings; // the output may become the file of another node
  settings.set("data", own.get("data") ?? { value: data, source: "default" });
  const source = join(data, identityFile);
  // A file with these settings must also work on an empty directory, where the cluster assigns the id.
  const enrolls = settings.has("init") || settings.has("join") || settings.has("tokenFile");
  if (!settings.has("id") && !enrolls) settings.set("id", { value: identity.nodeId, source });
  if (settings.get("cluster")?.source === "default") settings.set("cluster", { value: identity.cluster, source });
  const member = managedMember(data);
  if (member !== null && !settings.has("advertise") && !settings.has("servers"))
    settings.set("advertise", { value: parseAddress(member.self), source: new PkiDirectory(data).path("member.json") });
  return settings;
}
