/** A flag that spells out a default, such as `--atomic`, together with its negation, `--no-atomic`. */
import { kebabCase } from "./command.ts";
import { usageError } from "./usage_error.ts";

/** True for the flag `name`, false for its negation, and undefined for neither. Throws USAGE for both. */
export function flagOrNegation<Name extends string>(
  request: Readonly<Record<Name | `no${Capitalize<Name>}`, boolean>>,
  name: Name,
  commandName: string,
): boolean | undefined {
  const negation = `no${name.charAt(0).toUpperCase()}${name.slice(1)}` as `no${Capitalize<Name>}`;
  if (request[name] && request[negation])
    throw usageError(commandName, `--${kebabCase(name)} and --${kebabCase(negation)} are mutually exclusive`);
  return request[negation] ? false : request[name] || undefined;
}
