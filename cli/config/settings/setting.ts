/** The description of one node setting, and its constructors. */
import { flag, type OptionSpec } from "../../parser/command.ts";
import { switchText } from "../../parser/values.ts";

/** The TOML type of a value. A `path` is relative to the file's directory; a `list` may also be a single string. */
export type Shape =
  | { readonly kind: "integer" | "text" | "path" | "list" | "switch" }
  | { readonly kind: "choice"; readonly words: readonly string[] };

export type TomlValue = string | number | boolean | readonly string[];

/** One setting. `V` is the type of its resolved value. */
export interface NodeSetting<V> {
  readonly option: OptionSpec<V | undefined>;
  /** The key in a configuration file, such as `transport.kind`. */
  readonly key: string;
  readonly shape: Shape;
  /** The value in the example file. */
  readonly sample: TomlValue;
  /** Whether a node cannot start without it. */
  readonly isNeeded: boolean;
  /** Converts a value to its TOML form. */
  toml(value: V): TomlValue;
}

/** A row of the settings table. Settings are optional by default. */
type Row<V> = Omit<NodeSetting<V>, "isNeeded"> & { readonly isNeeded?: true };

export function setting<V>(row: Row<V>): NodeSetting<V> {
  return { isNeeded: false, ...row };
}

/** A setting that may be left out, and has no default. */
export function optionalSetting<V>(
  row: Omit<Row<V>, "option"> & { readonly option: OptionSpec<V | undefined> },
): NodeSetting<V | undefined> {
  return setting({ ...row, toml: (value) => (value === undefined ? "" : row.toml(value)) });
}

/** A flag that variables and files can set, too: undefined when left out. */
export function switchOption(description: string): OptionSpec<boolean | undefined> {
  const read = (texts: readonly string[]): boolean | undefined => {
    const last = texts.at(-1);
    return last === undefined ? undefined : last === "" || switchText(last);
  };
  return { ...flag(description), read };
}
