/** Log lines as text and as JSON. */
import { expect, test } from "bun:test";
import { jsonLogger, lineLogger, type Logger } from "../../src/lib/logger.ts";

function logged(make: (options: Parameters<typeof lineLogger>[0]) => Logger): readonly string[] {
  const lines: string[] = [];
  const write = (line: string, level: string): void => void lines.push(`${level}|${line}`);
  const logger = make({ minLevel: "info", timestamp: () => "now", write });
  logger.log("debug", "unheard");
  logger.log("warn", 'cut "off"', { peer: 2, reason: "no\nroute", level: null });
  return lines;
}

test("the text logger writes one line per event", () => {
  expect(logged(lineLogger)).toEqual(['warn|now warn  cut "off" peer=2 reason="no\\nroute" level=null\n']);
});

test("the JSON logger writes one object per event, and no field shadows a standard field", () => {
  expect(logged((options) => jsonLogger({ ...options, always: { node: 1 } }))).toEqual([
    'warn|{"time":"now","level":"warn","message":"cut \\"off\\"","node":1,"peer":2,"reason":"no\\nroute","level_":null}\n',
  ]);
});

test("neither logger writes a control character, and JSON keeps its value", () => {
  const text = "a\u009b\u001b\u007f\u202e";
  const lines: string[] = [];
  for (const make of [lineLogger, jsonLogger])
    make({ minLevel: "info", timestamp: () => "now", write: (line) => lines.push(line) }).log("warn", text, { text });
  expect(lines.join("")).toMatch(/^[ -~]+\n[ -~]+\n$/);
  expect(JSON.parse(lines[1] ?? "")).toMatchObject({ message: text, text });
});
