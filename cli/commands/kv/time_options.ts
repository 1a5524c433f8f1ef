/** Parses the options that name a time, such as `--at`. */
import process from "node:process";
import { InvalidValueError, option, type Parse } from "../../parser/command.ts";
import { integer } from "../../parser/values.ts";
import { ambiguityOf, isZoneless, type Moment, momentForms, parseMoment } from "../../../src/lib/moment.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";

/** A moment, and the text that repeats it in a suggested command. */
export type TypedMoment = Moment & { readonly text: string };

const moment: Parse<TypedMoment> = (value) => {
  const parsed = parseMoment(value, { zone: "local", nowMs: Date.now() });
  if (parsed === null) {
    const expected = `expected ${momentForms}${/^\d+$/.test(value) ? "; --rev takes a revision" : ""}`;
    throw new InvalidValueError(ambiguityOf(value) ?? expected);
  }
  const zone = process.env["TZ"] ?? "";
  if (parsed.kind === "time" && isZoneless(value) && !isZoneInEffect(zone, new Date(parsed.timeMs)))
    throw new InvalidValueError(
      `TZ=${zone} is not a supported time zone: add an offset such as +03:00 to the time, or set TZ to a name such as Europe/Berlin`,
    );
  return { ...parsed, text: value.replace(/^-/, "") };
};

/** Whether local times follow the value of TZ. A runtime silently ignores a value that it does not understand. */
function isZoneInEffect(zone: string, date: Date): boolean {
  const name = zone.replace(/^:?(.*\/zoneinfo\/)?/, "");
  if (name === "" || name === "/etc/localtime") return true;
  try {
    const timeZone = /^(UTC|GMT)[+-]?0+$/.test(name) ? "UTC" : name;
    return date.toLocaleString("en", { timeZone }) === date.toLocaleString("en");
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
}

/** A number is a revision, and anything else a time. */
export const revisionOrMoment: Parse<number | TypedMoment> = (value) =>
  /^-?\d+$/.test(value) ? integer(1)(value) : moment(value);

/** The value of `--rev` in a command that also has `--at`. */
export const revisionNumber: Parse<number> = (value) => {
  if (parseMoment(value, { zone: "local", nowMs: Date.now() }) === null) return integer(1)(value);
  throw new InvalidValueError(`expected a revision; for a time, use --at ${quoteWord(value.replace(/^-/, ""))}`);
};

/** The option `--at`. `meaning` begins its description. */
export function atOption(meaning: string) {
  return option("time", moment, `${meaning}: a duration ago, such as 10m, or a timestamp, such as '2026-03-01 14:30'`);
}
