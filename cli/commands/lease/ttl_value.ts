/** Parses a time to live, and suggests the unit for a plain number, which etcdctl reads as seconds. */
import { InvalidValueError, type Parse } from "../../parser/command.ts";
import { timeToLive } from "../../parser/values.ts";

/** Whole milliseconds. */
export const ttlWithUnit: Parse<number> = (value) => {
  if (/^[1-9]\d*$/.test(value)) throw new InvalidValueError(`expected a duration with a unit, such as ${value}s`);
  return timeToLive(value);
};
