/** Formats a point in time as a date and a distance from now. */

const units = [
  ["year", 365 * 86_400_000],
  ["day", 86_400_000],
  ["hour", 3_600_000],
  ["minute", 60_000],
] as const;

/** Such as `on 2026-12-18 at 05:00 UTC, 3 days ago`, or `…, in 2 hours`. */
export function formatInstant(at: Date, now = Date.now()): string {
  const [date = "", time = ""] = at.toISOString().split("T");
  return `on ${date} at ${time.slice(0, 5)} UTC, ${formatRelativeTime(at.getTime() - now)}`;
}

/** Such as `3 days ago` or `in 2 hours`. */
export function formatRelativeTime(ms: number): string {
  const [unit, unitMs] = units.find(([, length]) => Math.abs(ms) >= 1.5 * length) ?? ["minute", 60_000];
  const count = Math.round(Math.abs(ms) / unitMs);
  const text = count === 0 ? "less than a minute" : `${count} ${unit}${count === 1 ? "" : "s"}`;
  return ms < 0 ? `${text} ago` : `in ${text}`;
}
