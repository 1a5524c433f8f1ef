/** Applies a changed configuration file on SIGHUP. */
import { ProaError } from "../../../src/lib/errors.ts";
import { type NodeSettingValues, settingNames, settingOf } from "../../config/node_settings.ts";
import type { NodeLog } from "./node_log.ts";

/** The settings from flags, variables and the file, without those that the data directory supplies. */
export interface Configuration {
  readonly atStart: Partial<NodeSettingValues>;
  readonly read: () => Promise<Partial<NodeSettingValues>>;
}

/** Applies the log settings, and names other changed settings. An invalid file changes nothing. */
export async function reloadConfiguration({ atStart, read }: Configuration, log: NodeLog): Promise<void> {
  try {
    const values = await read();
    const { logLevel = "info", logFormat = "text" } = values;
    log.configure({ logLevel, logFormat });
    log.log("info", "configuration reloaded");
    const pending = settingNames
      .filter((name) => name !== "logLevel" && name !== "logFormat")
      .filter((name) => JSON.stringify(values[name]) !== JSON.stringify(atStart[name]));
    if (pending.length > 0)
      log.log("warn", "changed settings require a restart", {
        settings: pending.map((name) => settingOf(name).key).join(),
      });
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    log.log("error", "configuration not reloaded", { reason: error.message });
  }
}
