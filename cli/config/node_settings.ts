/** The table of all node settings. Flags, variables and configuration file keys are derived from it. */
import { formerNameOf } from "../parser/aliases.ts";
import { kebabCase } from "../parser/command.ts";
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

/** The settings from the flags or another source; undefined if not given. */
export type NodeSettingValues = { readonly [K in NodeSettingName]: ValueOf<Table[K]> | undefined };

/** The resolved settings of a node. Required settings and those with a default are present. */
export type NodeValues = { readonly [K in Exclude<NodeSettingName, OptionalSettingName>]: ValueOf<Table[K]> } & {
  readonly [K in OptionalSettingName]: ValueOf<Table[K]> | undefined;
};

/** Optional settings without a default. */
type OptionalSettingName = "servers" | "members" | "learners" | "join";

/** The flags of the table, for a command. */
export const nodeSettingFlags = Object.fromEntries(
  Object.entries(nodeSettings).map(([name, { option: flag }]) => [name, flag]),
) as { readonly [K in NodeSettingName]: Table[K]["option"] };

export const settingNames = Object.keys(nodeSettings) as readonly NodeSettingName[];

/** The keys of a setting in a configuration file: the current key, then the former key of a renamed setting. */
export function keysOf(name: NodeSettingName): readonly string[] {
  const { key } = nodeSettings[name];
  const former = formerNameOf(name);
  return former === null ? [key] : [key, key.replace(/[^.]+$/, kebabCase(former).replaceAll("-", "_"))];
}

/** A setting, with its value type erased. */
export function settingOf(name: NodeSettingName): NodeSetting<unknown> {
  return nodeSettings[name];
}
