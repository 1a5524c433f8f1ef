/** `--prefix` wherever keys are named: followed by a prefix, or alone after a key, as etcdctl takes it. */
import { option } from "./command.ts";
import type { OptionSpec } from "./command.ts";
import { usageError } from "./usage_error.ts";

/** What stands for a prefix that was left out: no argument of a process can hold it. */
const left = "\0";

/** The option; true where it stands alone. */
export function prefixOption(description: string): OptionSpec<string | true | undefined> {
  return option("prefix", (text) => text === left || text, description);
}

/** The command line with each lone `--prefix` marked: one at the end, or before another option. */
export function markLonePrefix(argv: readonly string[]): readonly string[] {
  const end = argv.includes("--") ? argv.indexOf("--") : argv.length;
  return argv.map((text, at) => {
    const isAlone = at + 1 >= end || /^(--.|-[A-Za-z]$)/.test(argv[at + 1] ?? "");
    return text === "--prefix" && at < end && isAlone ? `--prefix=${left}` : text;
  });
}

/** What is asked for: a key, or a prefix, or neither. Throws USAGE for both, and for a lone `--prefix` without a key. */
export function keyOrPrefix(
  { key, prefix }: { readonly key: string | undefined; readonly prefix: string | true | undefined },
  verb: string,
): { readonly key: string | undefined; readonly prefix: string | undefined } {
  if (prefix !== true && (prefix === undefined || key === undefined)) return { key, prefix };
  if (prefix === true && key !== undefined && key !== "") return { key: undefined, prefix: key };
  const reason = prefix === true ? "--prefix needs a prefix" : "a key and --prefix are mutually exclusive";
  const hint = `proa kv ${verb} --prefix config/ means all keys below config/, and --prefix '' every key`;
  throw usageError(`kv ${verb}`, reason, hint);
}
