/** Tailing a file that another process appends to. */
import { expect, test } from "bun:test";
import { appendFileSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { LogFile } from "../../src/demo/log_file.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

test("returns the last lines, then each newly completed line once", async () => {
  await inTempDirectory((directory) => {
    const path = join(directory, "log");
    const log = new LogFile(path);
    expect([log.lastLines(3), log.newLines()]).toEqual([[], []]);
    writeFileSync(path, "a\nb\nc\nd\nunfin");
    expect(log.lastLines(2)).toEqual(["c", "d"]);
    expect(log.newLines()).toEqual([]);
    appendFileSync(path, "ished ü\n\nlast\n");
    expect(log.newLines()).toEqual(["unfinished ü", "", "last"]);
    expect(log.newLines()).toEqual([]);
    expect(log.lastLines(0)).toEqual([]);
  });
});

test("a truncated file is read again from the beginning", async () => {
  await inTempDirectory((directory) => {
    const path = join(directory, "log");
    writeFileSync(path, "one\ntwo\n");
    const log = new LogFile(path);
    log.skipToEnd();
    truncateSync(path, 0);
    appendFileSync(path, "new\n");
    expect(log.newLines()).toEqual(["new"]);
  });
});

test("only the tail of a large file is read, and no partial line is returned", async () => {
  await inTempDirectory((directory) => {
    const path = join(directory, "log");
    const line = "x".repeat(99);
    writeFileSync(path, `${line}\n`.repeat(20_000));
    const lines = new LogFile(path).lastLines(1_000_000);
    expect(lines.length).toBeGreaterThan(1000);
    expect(lines.length).toBeLessThan(20_000);
    expect(new Set(lines)).toEqual(new Set([line]));
  });
});
