/** Parses the options that name a time, such as `--at`. */
import { InvalidValueError, option, type Parse } from "../../parser/command.ts";
import { integer } from "../../parser/values.ts";
import { type Moment, momentForms, parseMoment } from "../../../src/lib/moment.ts";

const moment: Parse<Moment> = (value) => {
  const parsed = parseMoment(value, { zone: "local", nowMs: Date.now() });
  if (parsed !== null) return parsed;
  throw new InvalidValueError(`expected ${momentForms}${/^\d+$/.test(value) ? "; --rev takes a revision" : ""}`);
};

/** A number is a revision, and anything else a time. */
export const revisionOrMoment: Parse<number | Moment> = (value) =>
  /^-?\d+$/.test(value) ? integer(1)(value) : moment(value);

/** The option `--at`. `meaning` begins its description. */
export function atOption(meaning: string) {
  return option("time", moment, `${meaning}: a duration ago, such as 10m, or a timestamp, such as '2026-03-01 14:30'`);
}
