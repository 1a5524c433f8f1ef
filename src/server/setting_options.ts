/** Turns node settings into options of the server, by the columns `option`, `limit` and `etcd` of their table. */
import { defaultLimits, type NodeLimits, smallMemoryLimits } from "../store/groups/mod.ts";
import {
  type NodeSettingName,
  type nodeSettings,
  type NodeSettingValues,
  type NodeValues,
  settingNames,
  settingOf,
  type SettingsWith,
} from "./node_settings.ts";

type Column = "option" | "limit" | "etcd";
type Table = typeof nodeSettings;

/** The field in column `C` of a row. A row without any of the columns sets the option of its own name. */
type FieldOf<Name, C extends Column> = Name extends NodeSettingName
  ? Table[Name] extends Record<C, infer Field extends string>
    ? Field
    : C extends "option"
      ? Exclude<Name, SettingsWith<{ limit: string } | { etcd: string }>>
      : never
  : never;

type Fields<Values, C extends Column> = { readonly [Name in keyof Values as FieldOf<Name, C>]: Values[Name] };

/** The options that the table declares. Durations are milliseconds, and sizes are bytes. */
export type SettingOptions = Fields<Partial<NodeSettingValues>, "option">;

/** The options that a data directory records in `security.json`. A start that omits one inherits it. */
export type SecurityOptions = Pick<SettingOptions, FieldOf<SettingsWith<{ inherited: "always" }>, "option">>;

/** The settings in `values` that belong to `column`, under the names in that column. */
export function settingsAs<C extends Column, Values extends Partial<NodeSettingValues>>(
  column: C,
  values: Values,
): Fields<Values, C> {
  const entries = settingNames.flatMap((name) => {
    const row = settingOf(name);
    const isNested = (row.limit ?? row.etcd) !== undefined;
    const field = column === "option" && isNested ? undefined : row[column];
    return field === undefined || values[name] === undefined ? [] : [[field, values[name]]];
  });
  return Object.fromEntries(entries) as Fields<Values, C>;
}

/** The limits that the settings name, and the limits that follow from them. */
export function limitsOf(values: NodeValues): NodeLimits {
  return {
    ...defaultLimits,
    ...(values.memory === "small" && smallMemoryLimits),
    autoCompaction: values.noAutoCompaction !== true,
    trailingEntries: Math.min(defaultLimits.trailingEntries, Math.ceil(values.snapshotEntries / 10)),
    trailingBytes: Math.min(defaultLimits.trailingBytes, values.snapshotSize),
    ...settingsAs("limit", values),
  };
}
