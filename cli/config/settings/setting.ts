/** The description of one node setting, and its constructors. */
import { flag, type OptionSpec } from "../../parser/command.ts";
import { switchText } from "../../parser/values.ts";

/** What a value is in TOML. A `path` is taken from the directory of the file; a `list` may also be one string. */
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
  /** A value as the file has it. */
  toml(value: V): TomlValue;
}

/** A setting as the table has it: it may be left out unless it says otherwise. */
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

export function durationText(millis: number): string {
  return `${String(millis)}ms`;
}
