/** Rejects misspelled options. Runtimes that strip types would otherwise run without TLS or without an invariant. */
import { ProaError } from "../lib/errors.ts";

/** Throws USAGE if `options` is not an object or has a property that is not in `known`. */
export function checkOptionNames<Options extends object>(options: Options, known: readonly (keyof Options)[]): void {
  const given: unknown = options;
  if (typeof given !== "object" || given === null) throw new ProaError("USAGE", "The options must be an object");
  const unknown = Object.keys(options).find((name) => !known.some((other) => other === name));
  if (unknown !== undefined)
    throw new ProaError("USAGE", `Unknown option "${unknown}"`, { hint: `the options are ${known.join(", ")}` });
}
