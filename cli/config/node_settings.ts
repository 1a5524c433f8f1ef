/** The table of all node settings. Flags, variables and configuration file keys are derived from it. */
import { membershipSettings } from "./settings/membership.ts";
import { networkSettings } from "./settings/network.ts";
import { provisioningSettings } from "./settings/provisioning.ts";
import { servingSettings } from "./settings/serving.ts";
import type { NodeSetting } from "./settings/setting.ts";
import { tuningSettings } from "./settings/tuning.ts";

export type { NodeSetting, Shape, TomlValue } from "./settings/setting.ts";
import { etcdApiSettings } from "./settings/etcd.ts";

export const nodeSettings = {
  ...membershipSettings,
  ...provisioningSettings,
  ...tuningSettings,
  ...networkSettings,
  ...servingSettings,
  ...etcdApiSettings,
} as const;

type Table = typeof nodeSettings;
export type NodeSettingName = keyof Table;

type ValueOf<S> = S extends NodeSetting<infer V> ? V : never;

/** What the flags, or another source, say: undefined where they say nothing. */
export type NodeSettingValues = { readonly [K in NodeSettingName]: ValueOf<Table[K]> | undefined };

/** What a node is started with: settings that are needed or have a default are there. */
export type NodeValues = { readonly [K in Exclude<NodeSettingName, Omissible>]: ValueOf<Table[K]> } & {
  readonly [K in Omissible]: ValueOf<Table[K]> | undefined;
};

/** Settings that have no default and that a node can do without. */
type Omissible = "servers" | "members" | "observers" | "join";

/** The flags of the table, for a command. */
export const nodeSettingFlags = Object.fromEntries(
  Object.entries(nodeSettings).map(([name, { option: flag }]) => [name, flag]),
) as { readonly [K in NodeSettingName]: Table[K]["option"] };

export const settingNames = Object.keys(nodeSettings) as readonly NodeSettingName[];

/** A setting, whatever its type. */
export function settingOf(name: NodeSettingName): NodeSetting<unknown> {
  return nodeSettings[name];
}
