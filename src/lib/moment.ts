/** Parses and formats points in time as people type them. The caller supplies the current time. */

/** A time in milliseconds since 1970, or a duration before the time at which it is evaluated. */
export type Moment =
  | { readonly kind: "time"; readonly timeMs: number }
  | { readonly kind: "ago"; readonly agoMs: number };

/** The forms that {@link parseMoment} accepts, for error messages. */
export const momentForms = "a duration such as 10m, or a timestamp such as 2026-03-01T14:30:00Z";

/** The end of the year 9999, the limit of RFC 3339. */
const timeMsMax = 253_402_300_799_000;

const units: readonly (readonly [RegExp, number])[] = [
  [/^ms$/, 1],
  [/^(s|secs?|seconds?)$/, 1000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 604_800_000],
];

const timestamp =
  /^(?:(\d{4})-(\d\d?)-(\d\d?)(?:$|t| +))?(?:(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?: *(z|utc|gmt|[+-]\d\d(?::?\d\d)?))?)?$/;

/**
 * Parses `10m`, `1h30m`, `2 minutes ago`, `now`, or a date, a time of today, or both. A date alone means its midnight.
 * `zone` applies if the text names none. Returns null for anything else.
 */
export function parseMoment(
  text: string,
  options: { readonly zone: "local" | "utc"; readonly nowMs: number },
): Moment | null {
  const plain = text.trim().toLowerCase();
  if (plain === "" || plain.length > 64) return null;
  const agoMs = plain === "now" ? 0 : spanMs(text.trim().replace(/^-| +ago$/i, ""));
  if (agoMs !== null) return { kind: "ago", agoMs };
  const timeMs = timestampMs(plain, options);
  return timeMs === null ? null : { kind: "time", timeMs };
}

/** The milliseconds of a duration with one or more units, such as `7d` or `1 hour 30 min`; null for anything else. */
export function spanMs(text: string): number | null {
  if (!/^(?:\d{1,15}(?:\.\d+)? *[a-z]+ *)+$/i.test(text) || ambiguityOf(text) !== null) return null;
  let total = 0;
  for (const [, number, name = ""] of text.toLowerCase().matchAll(/([\d.]+) *([a-z]+)/g)) {
    const unit = units.find(([pattern]) => pattern.test(name));
    if (unit === undefined) return null;
    total += Number(number) * unit[1];
  }
  return total < 1e15 ? Math.round(total) : null;
}

/** Why a duration is rejected although its form is valid, or null. Other tools read `1M` as a month. */
export function ambiguityOf(text: string): string | null {
  return /\d *M(?![A-Za-z])/.test(text) ? "the unit M is ambiguous: write m for minutes, or 30d for a month" : null;
}

/** Whether `text` is a timestamp that names no zone. */
export function isZoneless(text: string): boolean {
  const match = timestamp.exec(text.trim().toLowerCase());
  return match !== null && match.at(-1) === undefined;
}

function timestampMs(text: string, { zone, nowMs }: Parameters<typeof parseMoment>[1]): number | null {
  const match = timestamp.exec(text);
  if (match === null) return null;
  const [, year, month, day, hours = "0", minutes = "0", seconds = "0", fraction = "0", named] = match;
  const offsetMs = named !== undefined ? zoneOffsetMs(named) : zone === "utc" ? 0 : null;
  if (Number.isNaN(offsetMs) || Number(hours) > 23 || Number(minutes) > 59 || Number(seconds) > 60) return null;
  const date =
    year === undefined
      ? new Date(nowMs + (offsetMs ?? localOffsetMs(nowMs)))
      : new Date(Date.UTC(Number(year), Number(month) - 1, Number(day)));
  if (year !== undefined && (date.getUTCFullYear() !== Number(year) || date.getUTCMonth() !== Number(month) - 1))
    return null;
  const fields = [
    date.getUTCFullYear(),
    date.getUTCMonth(),
    date.getUTCDate(),
    Number(hours),
    Number(minutes),
    Number(seconds),
    Number(fraction.slice(0, 3).padEnd(3, "0")),
  ] as const;
  return offsetMs === null ? new Date(...fields).getTime() : Date.UTC(...fields) - offsetMs;
}

/** NaN if the offset is out of range. */
function zoneOffsetMs(zone: string): number {
  const [, sign, hours = "0", minutes = "0"] = /^([+-])(\d\d):?(\d\d)?$/.exec(zone) ?? [];
  if (Number(hours) > 23 || Number(minutes) > 59) return NaN;
  return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}

function localOffsetMs(timeMs: number): number {
  return -60_000 * new Date(timeMs).getTimezoneOffset();
}

/** A form of `moment` that means the same in every time zone. */
export function momentText(moment: Moment): string {
  return moment.kind === "ago" ? `${moment.agoMs}ms` : timeText(Math.min(Math.max(0, moment.timeMs), timeMsMax));
}

/** RFC 3339 in UTC, in whole seconds. */
export function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/\.\d+Z$/, "Z");
}

/** RFC 3339 in the local time zone, in whole seconds. */
export function localTimeText(timeMs: number): string {
  const offsetMs = localOffsetMs(timeMs);
  if (offsetMs === 0) return timeText(timeMs);
  const offset = `${offsetMs < 0 ? "-" : "+"}${timeText(Math.abs(offsetMs)).slice(11, 16)}`;
  return timeText(timeMs + offsetMs).replace("Z", offset);
}
