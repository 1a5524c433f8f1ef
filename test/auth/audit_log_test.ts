/** The audit log file: line format, rotation and write failures. */
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "bun:test";
import { AuditLog } from "../../src/auth/audit_log.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { lostLineCounts } from "../../src/runtime/line_queue.ts";
import { execFileSync } from "../helpers/child_process.ts";
import { openPipe } from "../helpers/named_pipe.ts";
import { runFile } from "../helpers/runtime.ts";
import { until } from "../helpers/until.ts";
import { linuxTest } from "../helpers/tools.ts";

const linesOf = (path: string): readonly Record<string, unknown>[] =>
  readFileSync(path, "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Record<string, unknown>);

async function inDirectory(use: (path: string) => Promise<void>): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "proa-audit-"));
  try {
    await use(join(directory, "audit.jsonl"));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Until the file has so many lines: they are written by threads of the runtime. */
async function written(path: string, count: number): Promise<readonly Record<string, unknown>[]> {
  for (;;) {
    const text = readFileSync(path, "utf8");
    if (text.split("\n").length > count) return linesOf(path);
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
}

test("each line records time, node and event, and the file is reopened after rotation", async () => {
  await inDirectory(async (path) => {
    let now = Date.parse("2030-01-01T00:00:00Z");
    const log = new AuditLog({ path, node: 3, writes: false, logger: silentLogger, now: () => now });
    log.record("users", { user: "root", from: "10.0.0.1", outcome: "ok" });
    expect(await written(path, 1)).toEqual([
      { time: "2030-01-01T00:00:00.000Z", node: 3, event: "users", user: "root", from: "10.0.0.1", outcome: "ok" },
    ]);
    renameSync(path, `${path}.1`);
    now += 5000;
    log.record("leader", { leader: 1, term: 2 });
    await log.close();
    expect([linesOf(`${path}.1`).length, linesOf(path).map(({ event }) => event)]).toEqual([1, ["leader"]]);
  });
});

linuxTest("a log that shares its file with stderr is reopened after rotation, and stderr stays open", () =>
  inDirectory(async (path) => {
    const source = (name: string) => JSON.stringify(fileURLToPath(new URL(`../../src/${name}`, import.meta.url)));
    writeFileSync(
      `${path}.ts`,
      `import { renameSync, writeSync } from "node:fs";
      import { AuditLog } from ${source("auth/audit_log.ts")};
      import { silentLogger } from ${source("lib/logger.ts")};
      const path = ${JSON.stringify(path)};
      const log = new AuditLog({ path, node: 1, writes: false, logger: silentLogger });
      log.record("before", {});
      renameSync(path, path + ".1");
      log.reopen();
      log.record("after", {});
      await log.close();
      writeSync(2, '{"event":"stderr"}');`,
    );
    execFileSync("bash", ["-c", '"$@" 2>>"$0"', path, ...runFile, `${path}.ts`]);
    const eventsOf = (file: string) => linesOf(file).map(({ event }) => event);
    expect(eventsOf(`${path}.1`)).toEqual(["before", "stderr"]);
    expect(eventsOf(path)).toEqual(["after"]);
  }),
);

test("requests without valid credentials are aggregated into one line per source", async () => {
  await inDirectory(async (path) => {
    const log = new AuditLog({ path, node: 1, writes: false, logger: silentLogger });
    for (let i = 0; i < 500; i++)
      log.countUnauthenticated(i % 2 === 0 ? "10.0.0.1" : "10.0.0.2", { request: "GET /v1/kv" });
    await log.close();
    expect(linesOf(path)).toMatchObject([
      { event: "refused", from: "10.0.0.1", count: 250, request: "GET /v1/kv" },
      { event: "refused", from: "10.0.0.2", count: 250 },
    ]);
  });
});

test("sources beyond the limit are aggregated into a single line", async () => {
  await inDirectory(async (path) => {
    const log = new AuditLog({ path, node: 1, writes: false, logger: silentLogger });
    for (let i = 0; i < 1500; i++) log.countUnauthenticated(`10.0.${i >> 8}.${i & 255}`, {});
    await log.close();
    const lines = linesOf(path);
    expect([lines.length, lines.at(-1)]).toMatchObject([1001, { from: "others", count: 500 }]);
  });
});

linuxTest("a write failure on a full disk is logged as an error", async () => {
  const told: string[] = [];
  const logger = { log: (level: string, message: string) => void told.push(`${level} ${message}`) };
  const log = new AuditLog({ path: "/dev/full", node: 1, writes: false, logger });
  log.record("users", {});
  while (told.length === 0) await new Promise((resolve) => setTimeout(resolve, 2));
  expect(told).toEqual(["error audit log incomplete"]);
  await log.close();
});

linuxTest("a named pipe may get its reader later, also after it was replaced", () =>
  inDirectory(async (path) => {
    execFileSync("mkfifo", [path, `${path}.new`]);
    const log = new AuditLog({ path, node: 1, writes: false, logger: silentLogger });
    log.record("users", {});
    using first = openPipe(path);
    await until(() => first.read().includes("users"));
    first.fill();
    log.record("leader", {});
    renameSync(`${path}.new`, path);
    log.reopen();
    using second = openPipe(path);
    await log.close();
    expect(JSON.parse(second.read()).event).toBe("leader");
  }),
);

linuxTest("the lines that a stalled reader has missed are counted", () =>
  inDirectory(async (path) => {
    using pipe = openPipe(path);
    const log = new AuditLog({ path, node: 1, writes: false, logger: silentLogger });
    const before = lostLineCounts.audit;
    pipe.fill();
    for (const mebibytes of [0, 9, 9]) log.record("write", { key: "k".repeat(mebibytes * 2 ** 20) });
    expect(lostLineCounts.audit - before).toBe(1);
    await until(() => pipe.read().includes('"event":"lost","count":1}'));
    rmSync(path);
    log.reopen();
    await log.close();
    expect(linesOf(path).map(({ event }) => event)).toEqual(["write"]);
  }),
);
