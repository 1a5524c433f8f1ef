/** The flags of the node settings. */
import { type NodeSettingName, type NodeSettingValues, nodeSettings } from "../../src/server/node_settings.ts";
import { flag, option, type OptionSpec } from "../parser/command.ts";

/** The flags of all settings, for a command. */
export const nodeSettingFlags = Object.fromEntries(
  Object.entries(nodeSettings).map(([name, row]) => {
    const { type, description } = row;
    const spec = option<unknown>(type.placeholder, type.parse, description, "defaultText" in row ? row : {});
    return [name, type.shape === "switch" ? { ...spec, placeholder: null } : spec];
  }),
) as { readonly [Name in NodeSettingName]: OptionSpec<NodeSettingValues[Name]> };

/** It is no setting, because a variable or a file never repeats the settings of the last start. */
export const resetSettingsFlag = flag(
  "restart like --existing, but drop the settings of the last start that are not given again; security settings stay, unless --insecure is given",
);
