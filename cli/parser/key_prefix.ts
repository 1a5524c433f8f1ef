/** The `--prefix` option: followed by a prefix, or without a value after a key, as in etcdctl. */
import { option, type OptionSpec } from "./command.ts";
import { usageError } from "./usage_error.ts";

/** The placeholder for an omitted prefix. No process argument can contain it. */
const omittedPrefix = "\0";

/** The option; true if it has no value. */
export function prefixOption(description: string): OptionSpec<string | true | undefined> {
  return { ...option("prefix", (text) => text === omittedPrefix || text, description), onRepeat: "warn" };
}

/** The command line with each lone `--prefix` marked: one at the end, or before another option. */
export function markBarePrefix(argv: readonly string[]): readonly string[] {
  const end = argv.includes("--") ? argv.indexOf("--") : argv.length;
  return argv.map((text, at) => {
    const isBare = at + 1 >= end || /^(--.|-[A-Za-z]$)/.test(argv[at + 1] ?? "");
    return text === "--prefix" && at < end && isBare ? `--prefix=${omittedPrefix}` : text;
  });
}

/** The selected key or prefix, if any. Throws USAGE for both, and for a lone `--prefix` without a key. */
export function keyOrPrefix(
  { key, prefix }: { readonly key: string | undefined; readonly prefix: string | true | undefined },
  subcommand: string,
): { readonly key: string | undefined; readonly prefix: string | undefined } {
  if (prefix !== true && (prefix === undefined || key === undefined)) return { key, prefix };
  if (prefix === true && key !== undefined && key !== "") return { key: undefined, prefix: key };
  const reason = prefix === true ? "--prefix needs a prefix" : "a key and --prefix are mutually exclusive";
  const hint = `proa kv ${subcommand} --prefix config/ means all keys below config/, and --prefix '' every key`;
  throw usageError(`kv ${subcommand}`, reason, hint);
}
