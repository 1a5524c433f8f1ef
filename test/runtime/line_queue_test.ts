/** Output for readers that stall: the queue, and the writes that do not wait. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { LineQueue, type LineQueueOptions } from "../../src/runtime/line_queue.ts";
import { spawn } from "../helpers/child_process.ts";
import { runFile } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { linuxTest } from "../helpers/tools.ts";
import { firstOutput } from "../helpers/first_output.ts";

/** A reader that accepts `room` more bytes, or fails with `error`. */
function newReader(lengthMax: number) {
  const reader = { text: "", room: 0, lost: 0, error: null };
  const file = crypto.randomUUID();
  const options: LineQueueOptions = {
    lengthMax,
    file: () => file,
    tryWrite(bytes) {
      if (reader.error !== null) throw reader.error;
      const accepted = Buffer.from(bytes.subarray(0, reader.room));
      reader.text += accepted.toString();
      reader.room -= accepted.length;
      return accepted.length;
    },
    onLost: (count) => (reader.lost += count),
    onResumed: (count) => queue.write(`lost ${count}\n`),
  };
  const queue = new LineQueue(options);
  return { reader, queue, other: new LineQueue(options) };
}

test("a full queue finishes its partial line, and reports the dropped lines in their place", async () => {
  const { reader, queue } = newReader(14);
  reader.room = 10;
  for (let number = 1; number <= 9; number++) queue.write(`line ${number}\n`);
  expect([reader.text, reader.lost]).toEqual(["line 1\nlin", 5]);
  reader.room = Infinity;
  await queue.close();
  expect(reader.text).toBe("line 1\nline 2\nlost 5\nline 8\nline 9\n");
});

test("the lines of failed writes are reported once a write succeeds", () => {
  const { reader, queue } = newReader(100);
  reader.error = new Error("EPIPE");
  queue.write("a\nb\n");
  Object.assign(reader, { error: null, room: Infinity });
  queue.write("c\n");
  expect([reader.text, reader.lost]).toEqual(["c\nlost 2\n", 2]);
});

test("a queue begins no line inside the line of another queue of its file", () => {
  const { reader, queue, other } = newReader(100);
  reader.room = 3;
  queue.write("audit\n");
  reader.room = Infinity;
  other.write("log\n");
  queue.flush();
  expect(reader.text).toBe("audit\nlog\n");
});

const source = (name: string) => JSON.stringify(fileURLToPath(new URL(`../../src/runtime/${name}`, import.meta.url)));
const program = `
  import { writeSync } from "node:fs";
  import process from "node:process";
  import { LineQueue } from ${source("line_queue.ts")};
  import { nonBlockingWriter } from ${source("non_blocking.ts")};
  const queue = new LineQueue({ tryWrite: nonBlockingWriter(1), file: () => "1", lengthMax: Infinity });
  let count = 0;
  while (queue.isEmpty || count % 5000 !== 0) queue.write(String(count++).padStart(99) + "\\n");
  writeSync(2, count + " " + process.pid);
  process.stdin.on("data", () => process.exit(7));`;

for (const [kind, line] of [
  ["socket", 'exec "$@"'],
  ["pipe", 'set -o pipefail; "$@" | cat'],
]) {
  linuxTest(`a full ${kind} stays blocking, and its reader gets all lines at the exit`, () =>
    inTempDirectory(async (directory) => {
      const path = join(directory, "program.ts");
      writeFileSync(path, program);
      const child = spawn("bash", ["-c", line, "bash", ...runFile, path], {});
      const closed = once(child, "close");
      const [count, pid] = (await firstOutput(child.stderr)).split(" ").map(Number);
      const flags = /flags:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/fdinfo/1`, "utf8"))[1];
      child.stdin.end("exit");
      let text = "";
      for await (const chunk of child.stdout) text += chunk;
      expect([parseInt(flags, 8) & 0o4000, (await closed)[0], text.length]).toEqual([0, 7, 100 * count]);
      expect(
        text
          .trimEnd()
          .split("\n")
          .every((each, at) => Number(each) === at),
      ).toBe(true);
    }),
  );
}

/** Runs `body` on Linux as it would run on macOS, with a stdout that is not read until the program has written to stderr. */
async function withoutLinux(body: string, line: string, directory: string) {
  const path = join(directory, "program.ts");
  writeFileSync(
    path,
    `import { writeSync } from "node:fs";
    import process from "node:process";
    if (process.platform === "linux") Object.defineProperty(process, "platform", { value: "darwin" });
    const { LineQueue } = await import(${source("line_queue.ts")});
    const { LogTarget } = await import(${source("log_target.ts")});
    ${body}`,
  );
  const options = { cwd: directory, timeout: 30_000, killSignal: "SIGKILL" } as const;
  const child = spawn("bash", ["-c", line, "bash", ...runFile, path], options);
  const closed = once(child, "close");
  const [report] = await Promise.race([once(child.stderr, "data"), closed]);
  child.stdin.on("error", () => undefined).end("exit"); // the program may have ended
  let text = "";
  for await (const chunk of child.stdout) text += chunk;
  return { report: String(report), text, status: (await closed)[0] };
}

const fillLog = (path: string): string => `
  const log = new LogTarget("${path}", 0o600);
  const queue = new LineQueue({ tryWrite: (bytes) => log.tryWrite(bytes), file: () => log.file, lengthMax: Infinity });
  let count = 0;
  while (count < 20_000) queue.write(String(count++).padStart(99) + "\\n");
  writeSync(2, queue.isEmpty ? "written" : "queued");`;

for (const [kind, line] of [
  ["socket", 'exec "$@"'],
  ["pipe", 'set -o pipefail; "$@" | cat'],
]) {
  test(`outside Linux, a full ${kind} blocks no writer, and its reader gets all lines at the exit`, () =>
    inTempDirectory(async (directory) => {
      const body = `${fillLog("/dev/stdout")} process.stdin.on("data", () => process.exit(7));`;
      const { report, text, status } = await withoutLinux(body, line, directory);
      const expected = Array.from({ length: 20_000 }, (_, at) => `${String(at).padStart(99)}\n`).join("");
      expect([report, status, text === expected]).toEqual(["queued", 7, true]);
    }));
}

test("outside Linux, a log in a named pipe waits for no reader", () =>
  inTempDirectory(async (directory) => {
    const body = `${fillLog("log")} process.kill(process.pid, "SIGKILL");`;
    expect((await withoutLinux(body, 'mkfifo log && exec "$@"', directory)).report).toBe("queued");
  }));

for (const [path, line, before] of [
  ["/dev/stdout", '"$@" >log 2>&1', ""],
  ["log", '"$@" 2>log', ""],
  ["/dev/fd/3", 'echo earlier >log; "$@" 3<>log 2>&3', "earlier\n"],
]) {
  linuxTest(`a log at ${path} and stderr do not overwrite each other after ${line}`, () =>
    inTempDirectory(async (cwd) => {
      writeFileSync(
        join(cwd, "program.ts"),
        `import { writeSync } from "node:fs";
        import { appenderOf } from ${source("appending.ts")};
        import { LogTarget } from ${source("log_target.ts")};
        new LogTarget("${path}", 0o600).tryWrite(new TextEncoder().encode("audit\\n"));
        writeSync(appenderOf(2)(), "log\\n");`,
      );
      await once(spawn("bash", ["-c", line, "bash", ...runFile, "program.ts"], { cwd }), "close");
      expect(readFileSync(join(cwd, "log"), "utf8")).toBe(`${before}audit\nlog\n`);
    }),
  );
}
