/** Progress lines of long tasks. */
import { expect, test } from "bun:test";
import { lineLogger } from "../../src/lib/logger.ts";
import { progressLog } from "../../src/lib/progress_log.ts";

test("a task logs every five seconds, counted from its first report", () => {
  const lines: string[] = [];
  const logger = lineLogger({ minLevel: "info", timestamp: () => "T", write: (line) => void lines.push(line) });
  let second = -60;
  const progress = progressLog({ logger, now: () => second * 1000 }, "sending snapshot", "bytes", { to: 4 });
  for (second = 0; second <= 12; second++) progress(second, 12);
  expect(lines).toEqual([
    "T info  sending snapshot to=4 percent=41 bytes=5 total=12\n",
    "T info  sending snapshot to=4 percent=83 bytes=10 total=12\n",
  ]);
});
