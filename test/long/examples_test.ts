/** The programs under examples/ work as described on one node, and so do their released versions. */
import { expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { connect, startNode, type Client } from "../../src/mod.ts";
import { keyBytesMax } from "../../src/wire/mod.ts";
import { PATH } from "../helpers/binary.ts";
import { freePort } from "../helpers/free_port.ts";
import { obstacleToReleasedBuilds, releasedManual } from "../helpers/released_build.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";
import { breaksOf, expectOnlyListedBreaks, needsRun } from "./upgrade_steps.ts";

const current = fileURLToPath(new URL("../../examples", import.meta.url));

interface Program {
  /** What it has printed so far. */
  lines(): readonly string[];
  /** Waits for its end by itself, or ends it. */
  ended: Promise<number | null>;
  kill(): Promise<number | null>;
}

interface Scene {
  readonly client: Client;
  run(file: string, ...args: readonly string[]): Program;
}

/** Declares a test for each distinct version of an example: the current version and that of the previous release. */
function testExample(file: string, title: string, body: (scene: Scene) => Promise<void>): void {
  test(title, () => onNode(current, body));
  if (obstacleToReleasedBuilds() !== null) return test.skip(`${title}, in the released version`, () => undefined);
  const program = `examples/${file}`;
  if (!needsRun(program)) return;
  test(`${title}, in the released version`, async () =>
    expectOnlyListedBreaks(program, await breaksOf(title, onNode(join(releasedManual(), "examples"), body))));
}

async function onNode(examples: string, body: (scene: Scene) => Promise<void>): Promise<void> {
  await inTempDirectory(async (data) => {
    const servers = `1,127.0.0.1:${await freePort()},127.0.0.1:${await freePort()}`;
    await using node = await startNode({ id: 1, servers, data: join(data, "n1") });
    using client = connect({ endpoints: [node.service], timeoutMs: 20_000 });
    const running: Program[] = [];
    const run = (file: string, ...args: readonly string[]): Program => {
      const program = started(node.service, join(examples, file), args);
      running.push(program);
      return program;
    };
    try {
      await body({ client, run });
    } finally {
      await Promise.all(running.map((program) => program.kill()));
    }
  });
}

function started(service: string, file: string, args: readonly string[]): Program {
  const [program, ...before] = file.endsWith(".sh") ? [file] : [process.execPath, file];
  const env = { PROA_ENDPOINTS: service, PATH };
  const child = spawn(program ?? "", [...before, ...args], { env, stdio: ["ignore", "pipe", "inherit"] });
  let text = "";
  child.stdout.setEncoding("utf8").on("data", (more: string) => (text += more));
  const ended = new Promise<number | null>((resolve) => child.on("close", resolve));
  return {
    lines: () => text.split("\n").slice(0, -1),
    ended,
    kill: () => {
      child.kill("SIGKILL");
      return ended;
    },
  };
}

function printed(program: Program, line: string): Promise<true> {
  return until(`it prints ${line}`, async () => program.lines().includes(line));
}

testExample(
  "config_reload.ts",
  "the configuration example loads the existing keys and follows changes",
  async ({ client, run }) => {
    await client.put("config/greeting", "hello");
    const program = run("config_reload.ts");
    await printed(program, 'configuration: {"greeting":"hello"}');
    await client.put("config/greeting", "3");
    await printed(program, 'configuration: {"greeting":"3"}');
    await client.delete("config/greeting");
    await printed(program, "configuration: {}");
  },
);

test("the configuration example reports an invalid change, and goes on", () =>
  onNode(current, async ({ client, run }) => {
    await client.apply("config/", { workers: 0 });
    const program = run("config_reload.ts");
    await until("it reports", () => program.lines()[0]?.startsWith("Invalid value of config/workers: ") === true);
    await client.apply("config/", { greeting: "hi", workers: 4 });
    await printed(program, 'configuration: {"greeting":"hi","workers":4}');
  }));

testExample(
  "leader_worker.ts",
  "one worker is the leader, and another takes over when the first exits",
  async ({ client, run }) => {
    const first = run("leader_worker.ts", "first");
    await printed(first, "first leads");
    await until("it works", async () => (await client.get("examples/last-run"))?.text.startsWith("first at ") === true);
    const second = run("leader_worker.ts", "second");
    await until("the second waits", async () => (await client.lease.list()).count === 2);
    expect(second.lines()).toEqual([]);
    await first.kill();
    await printed(second, "second leads");
  },
);

testExample("job_queue.ts", "each queued job is processed once, by a program or a script", async ({ client, run }) => {
  expect(await run("job_queue.ts", "add", "one", "two words", "it's").ended).toBe(0);
  const script = run("job_worker.sh");
  expect(await script.ended).toBe(0);
  expect(script.lines()).toEqual(["doing it's", "doing one", "doing two words"]);
  const workers = [run("job_queue.ts", "work"), run("job_queue.ts", "work")];
  const jobs = Array.from({ length: 20 }, (_, i) => `job ${i + 10}`);
  await run("job_queue.ts", "add", ...jobs).ended;
  await until("the queue is empty", async () => (await client.range({ prefix: "queue/" })).items.length === 0);
  const done = workers.flatMap((worker) => worker.lines());
  expect(done.toSorted()).toEqual(jobs.map((job) => `doing ${job}`));
});

testExample("job_worker.sh", "the script skips a job that another worker has claimed", async ({ client, run }) => {
  for (const key of ["jobs/a", "claims/a", "jobs/b"]) await client.put(`queue/${key}`, "");
  const script = run("job_worker.sh");
  expect([await script.ended, script.lines()]).toEqual([0, ["doing b"]]);
});

test("two scripts run each job of their listings once", () =>
  onNode(current, async ({ client, run }) => {
    const jobs = [..."abcdefghijkl"];
    await Promise.all(jobs.map((job) => client.put(`queue/jobs/${job}`, "")));
    const first = run("job_worker.sh");
    await until("a job is done", () => first.lines().length > 0);
    const workers = [first, run("job_worker.sh")]; // its listing names jobs that the first script is about to finish
    expect(await Promise.all(workers.map(({ ended }) => ended))).toEqual([0, 0]);
    expect(workers.flatMap((worker) => worker.lines()).toSorted()).toEqual(jobs.map((job) => `doing ${job}`));
    expect((await client.range({ prefix: "queue/" })).items).toEqual([]);
  }));

test("the script runs a job whose name the listing escapes, and fails if it cannot claim a job", () =>
  onNode(current, async ({ client, run }) => {
    await client.put("queue/jobs/a\\b\tc", "");
    const script = run("job_worker.sh");
    expect([await script.ended, script.lines()]).toEqual([0, ["doing a\\\\b\\x09c"]]);
    expect((await client.range({ prefix: "queue/" })).items).toEqual([]);
    await client.put("queue/jobs/".padEnd(keyBytesMax, "x"), ""); // the key of its claim is too long
    expect(await run("job_worker.sh").ended).toBe(2);
  }));

testExample(
  "rate_limiter.ts",
  "the rate limit is shared by all callers, and its window expires through a lease",
  async ({ client, run }) => {
    const callers = [
      run("rate_limiter.ts", "ada", "5", "3600000", "4"),
      run("rate_limiter.ts", "ada", "5", "3600000", "4"),
    ];
    await Promise.all(callers.map(({ ended }) => ended));
    const calls = callers.flatMap((caller) => caller.lines());
    expect([calls.length, calls.filter((line) => line.endsWith("allowed")).length]).toEqual([8, 5]);
    const { leases } = await client.lease.list();
    expect(leases.map(({ keyCount }) => keyCount)).toEqual([1]);
    expect((await client.get("limits/ada"))?.lease).toBe(leases[0]?.id ?? 0);
  },
);
