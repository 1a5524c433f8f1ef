/**
 * Prefixes lines with their level if stderr is connected to the systemd journal, as in sd-daemon(3), so that
 * `journalctl -p warning` finds them.
 */
import { fstatSync } from "node:fs";
import type { Environment } from "../context.ts";
import type { LogLevel } from "../../src/lib/logger.ts";

const priority: Record<LogLevel, number> = { debug: 7, info: 6, warn: 4, error: 3 };
const stderr = 2;

/** Returns a function that adds the prefix to each line, or leaves the text unchanged if stderr is not the journal. */
export function journalPrefixer({ JOURNAL_STREAM: stream }: Environment): (text: string, level: LogLevel) => string {
  const { dev, ino } = fstatSync(stderr);
  if (stream !== `${dev}:${ino}`) return (text) => text; // the variable may be inherited without stderr
  return (text, level) => text.replaceAll(/^(?=.)/gm, `<${priority[level]}>`);
}
