/** Applies the library's table of options to the writes of `proa/raft`. */
import { ignoredOption, unsupportedText } from "../../client/options.ts";
import { ProaError } from "../../lib/errors.ts";
import { checkOptionNames } from "../../raft_app/mod.ts";

/** Like {@link checkOptionNames}. Also throws USAGE for an option such as `dryRun`, which the write would ignore. */
export function checkWriteOptions<Options extends object>(
  options: Options,
  known: readonly (keyof Options & string)[],
): void {
  checkOptionNames(options, known);
  const name = ignoredOption(known.some((each) => each === "requestId") ? "propose" : "replicaWrite", options);
  if (name !== null) throw new ProaError("USAGE", `Unknown option "${name}"; ${unsupportedText}`);
}
