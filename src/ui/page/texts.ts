/** Formats numbers, times and lists for the dashboard. */
import { occurrencesOf, timeText, zonedTimeText } from "../../lib/moment.ts";
import { runtimeZone } from "../../lib/time_zone.ts";

const integerFormat = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const compactFormat = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });

/** `1,042`, or a dash for a missing value. */
export function integer(value: number | null | undefined): string {
  return value === null || value === undefined ? "–" : integerFormat.format(value);
}

/** `12K`. */
export function compact(value: number): string {
  return compactFormat.format(value);
}

/** `0.6 ms`, `38 ms`, `2.4 s`, `2 min 14 s`, `3 h 5 min`. */
export function duration(ms: number): string {
  if (ms < 10) return `${ms.toFixed(1)} ms`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${(ms / 1000).toFixed(1)} s`;
  const seconds = Math.floor(ms / 1000);
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3600)} h ${Math.floor(seconds / 60) % 60} min`;
  return `${Math.floor(seconds / 86_400)} d ${Math.floor(seconds / 3600) % 24} h`;
}

/** `14:03:04.219`, by the clock of the browser. */
export function clock(at: number, { millis = true } = {}): string {
  const date = new Date(at);
  const twoDigits = (value: number): string => String(value).padStart(2, "0");
  const time = `${twoDigits(date.getHours())}:${twoDigits(date.getMinutes())}:${twoDigits(date.getSeconds())}`;
  return millis ? `${time}.${String(date.getMilliseconds()).padStart(3, "0")}` : time;
}

/** `1`, `1 and 3`, `1, 2 and 3`. */
export function list(ids: readonly (number | string)[], word = "and"): string {
  return ids.length < 2 ? String(ids[0] ?? "none") : `${ids.slice(0, -1).join(", ")} ${word} ${String(ids.at(-1))}`;
}

/** `node 2`, `nodes 1 and 3`, `node 1 or 3`. */
export function nodes(ids: readonly number[], word = "and"): string {
  return `${ids.length === 1 || word === "or" ? "node" : "nodes"} ${list(ids, word)}`;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** `one` to `nine`, then digits. */
export function count(value: number): string {
  return ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"][value] ?? String(value);
}

/** `1 key`, `7 keys`. */
export function plural(value: number, word: string): string {
  return `${integer(value)} ${word}${value === 1 ? "" : "s"}`;
}

/** ` --space NAME` for a command; empty for the space `default`. */
export function spaceFlag(name: string): string {
  return name === "default" ? "" : ` --space ${name}`;
}

/** `812 bytes`, `1.2 KiB`, `10 MiB`. */
export function bytes(size: number): string {
  if (size < 1024) return plural(size, "byte");
  const power = Math.min(4, Math.floor(Math.log2(size) / 10));
  const [value, unit] = [size / 1024 ** power, ["KiB", "MiB", "GiB", "TiB"][power - 1] ?? ""];
  return `${value.toFixed(value < 10 ? 1 : 0)} ${unit}`;
}

/** `2026-12-27 14:03:04`, in the time zone of the browser. A time that occurs twice in that zone has its offset. */
export function dateTime(at: number): string {
  const clockMs = at + runtimeZone(at);
  if (Number.isNaN(new Date(clockMs).getTime())) return "–";
  const isRepeated = occurrencesOf(clockMs, runtimeZone).length > 1;
  return (isRepeated ? zonedTimeText(at, runtimeZone) : timeText(clockMs).slice(0, -1)).replace("T", " ");
}

/** As {@link dateTime}, without the date if that is today. */
export function moment(at: number): string {
  return dateTime(at).replace(dateTime(Date.now()).slice(0, 11), "");
}
