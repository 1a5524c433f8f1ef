/** The script of examples/configuration plans, deploys, undoes and reports drift, with the commands of its workflows. */
import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { type Environment, example, jobCommands, type Pipeline, withPipeline } from "./pipeline_jobs.ts";

const reason = missing(["git", "curl", "age"]);

function pipelineTest(title: string, environments: readonly Environment[], body: (p: Pipeline) => Promise<void>): void {
  test.skipIf(reason !== null)(`${title}${leftOut(reason)}`, withPipeline(environments, body), 120_000);
}

/** Declares a test that begins with the example deployed to production, and a commit that moves it to `db2`. */
function changeTest(title: string, body: (pipeline: Pipeline) => Promise<void>): void {
  pipelineTest(title, ["production"], async (pipeline) => {
    expect(await pipeline.applyFiles()).toMatchObject({ status: 0 });
    pipeline.write("production.yaml", "db: {host: db2}\nworkers: 8\n");
    await pipeline.commit("Move the database");
    await body(pipeline);
  });
}

const ended = (status: number, text: string): object => ({ status, log: expect.stringContaining(text) });
const failingCheck = { HEALTH_URL: "file:///nonexistent" };
const hotfix = "proa put app/workers 16 --space production -m INC-7";
const production = {
  "db/host": "db1",
  "db/password": "production-hunter2",
  "db/port": "5432",
  log_level: "info",
  workers: "8",
};

pipelineTest(
  "each environment gets its own layers, and only from its own deployment user",
  ["staging", "production"],
  async (pipeline) => {
    expect(await pipeline.job("plan")).toEqual(ended(0, "+ app/db/password\n"));
    for (const scope of ["production-plan", "staging"]) {
      const { PROA_CONNECTION } = pipeline.secrets.get(scope);
      expect(await pipeline.job("deploy", { PROA_CONNECTION })).toMatchObject({ status: 8 });
    }
    expect(await pipeline.job("deploy", { ENVIRONMENT: "staging" })).toEqual(ended(0, "added 5"));
    expect(await pipeline.values()).toEqual({});
    expect(await pipeline.job("deploy")).toEqual(ended(0, "added 5"));
    expect(await pipeline.values()).toEqual(production);
    expect(await pipeline.values("staging")).toEqual({
      "db/host": "staging-db",
      "db/password": "staging-hunter2",
      "db/port": "5432",
      log_level: "debug",
      workers: "4",
    });
    expect(await pipeline.job("plan")).toEqual(ended(0, "no changes"));
  },
);

changeTest("the drift check fails while the files and the store differ", async (pipeline) => {
  expect(await pipeline.job("drift")).toEqual(ended(7, "~ app/db/host\n"));
  await pipeline.job("deploy");
  expect(await pipeline.job("drift")).toEqual(ended(0, "no changes"));
  await pipeline.node.ok(hotfix);
  expect(await pipeline.job("drift")).toEqual(ended(7, '"INC-7"'));
});

changeTest("a hotfix stops the plan and the deployment until the file adopts it", async (pipeline) => {
  await pipeline.node.ok(hotfix);
  expect(await pipeline.job("plan")).toEqual(ended(6, "hotfix: app/workers was written by root"));
  expect(await pipeline.job("deploy")).toEqual(ended(6, '"INC-7"'));
  expect(await pipeline.values()).toEqual({ ...production, workers: "16" });

  for (const workers of ["16", "12"]) {
    pipeline.write("production.yaml", `db: {host: db2}\nworkers: ${workers}\n`);
    expect(await pipeline.job("deploy")).toMatchObject({ status: 0 });
    expect(await pipeline.values()).toEqual({ ...production, "db/host": "db2", workers });
  }
});

changeTest("the revision of a plan overwrites only the hotfixes of that plan", async (pipeline) => {
  const overwrite = async (): Promise<{ OVERWRITE: string }> => ({
    OVERWRITE: /rev=(\d+)/.exec((await pipeline.job("plan")).log)[1],
  });
  await pipeline.node.ok(hotfix);
  const outdated = await overwrite();
  await pipeline.node.ok("proa put app/log_level warn --space production");
  expect(await pipeline.job("deploy", outdated)).toEqual(ended(6, "app/log_level was written by root"));
  expect(await pipeline.job("deploy", await overwrite())).toMatchObject({ status: 0 });
  expect(await pipeline.values()).toEqual({ ...production, "db/host": "db2" });
});

changeTest("a deployment that is undone adopts no hotfix", async (pipeline) => {
  await pipeline.node.ok(hotfix);
  pipeline.write("production.yaml", "db: {host: db2}\nworkers: 16\n");
  expect(await pipeline.job("deploy", failingCheck)).toEqual(ended(7, "was undone"));
  pipeline.write("production.yaml", "db: {host: db1}\nworkers: 8\n");
  expect(await pipeline.job("deploy")).toEqual(ended(6, '"INC-7"'));
});

changeTest("an overwrite adopts the hotfixes that the files keep", async (pipeline) => {
  await pipeline.node.ok(hotfix);
  const { revision } = JSON.parse(await pipeline.node.ok("proa put app/log_level warn --space production --json"));
  pipeline.write("production.yaml", "db: {host: db2}\nworkers: 16\n");
  expect(await pipeline.job("deploy", { OVERWRITE: `${revision}` })).toMatchObject({ status: 0 });
  pipeline.write("production.yaml", "db: {host: db2}\nworkers: 12\n");
  expect(await pipeline.job("plan")).toMatchObject({ status: 0 });
});

changeTest("a hotfix that an undo has restored still stops the next deployment", async (pipeline) => {
  const { revision } = JSON.parse(await pipeline.node.ok(`${hotfix} --json`));
  expect(await pipeline.job("deploy", { ...failingCheck, OVERWRITE: `${revision}` })).toEqual(ended(7, "was undone"));
  expect(await pipeline.job("deploy")).toEqual(ended(6, "hotfix: app/workers"));
  expect(await pipeline.values()).toEqual({ ...production, workers: "16" });
});

changeTest(
  "a failed check undoes the deployment, and the next commit deploys without an overwrite",
  async (pipeline) => {
    expect(await pipeline.job("deploy", failingCheck)).toEqual(
      ended(7, "The apply was undone: the check exited with 37"),
    );
    expect(await pipeline.values()).toEqual(production);

    pipeline.write("production.yaml", "db: {host: db3}\nworkers: 8\n");
    await pipeline.commit("Use the right database");
    expect(await pipeline.job("deploy")).toMatchObject({ status: 0 });
    expect(await pipeline.job("deploy", failingCheck)).toEqual(ended(7, "no changes to undo"));
    expect(await pipeline.values()).toEqual({ ...production, "db/host": "db3" });
  },
);

changeTest("the undo keeps a hotfix that was made during the check", async (pipeline) => {
  pipeline.write("production.yaml", "db: {host: db2}\nworkers: 2\n");
  pipeline.write("check.sh", `${hotfix}; exit 1`);
  const result = await pipeline.job("deploy");
  expect(result).toEqual(ended(7, "The apply was undone, except for later writes to app/workers"));
  expect(await pipeline.values()).toEqual({ ...production, workers: "16" });
});

changeTest("a signal during the check undoes the deployment", async (pipeline) => {
  for (const signal of ["TERM", "INT"]) {
    // proa lock passes a signal to the process group of its job.
    pipeline.write("check.sh", `kill -${signal} 0`);
    const { status, log } = await pipeline.job("deploy");
    expect([status === 0, log]).toEqual([false, expect.stringContaining("The apply was undone")]);
    expect(await pipeline.values()).toEqual(production);
  }
});

changeTest("the log of a job that is killed during the check has the undo command", async (pipeline) => {
  pipeline.write("check.sh", "kill -KILL 0");
  await pipeline.node.ok(/^undo: (.*)$/m.exec((await pipeline.job("deploy")).log)[1]);
  expect(await pipeline.values()).toEqual(production);
  expect(await pipeline.job("plan")).toEqual(ended(6, "outside of a deployment"));
});

changeTest("the check runs under the lock, and without the key of the secrets", async (pipeline) => {
  pipeline.write("check.sh", 'proa lock deploy --no-wait -- true; echo "$1: lock $?, key ${SECRETS_KEY:-unset}"');
  expect(await pipeline.job("deploy")).toEqual(ended(0, "production: lock 6, key unset\n"));
});

changeTest("a decryption that fails or gives no keys changes nothing", async (pipeline) => {
  expect(await pipeline.job("deploy", { SECRETS_KEY: "" })).toEqual(ended(1, "SECRETS_KEY is not set"));

  // age prints each chunk of 64 KiB before it reads the next, so the output for this truncated file is valid YAML.
  await pipeline.encrypt("production", `token: hunter2\n${"#\n".repeat(50_000)}db: {password: hunter2}\n`);
  const encrypted = readFileSync(join(pipeline.runner.home, "config/production.secrets.age"));
  pipeline.write("production.secrets.age", encrypted.subarray(0, -1));
  for (const job of ["plan", "deploy"] as const) expect(await pipeline.job(job)).toEqual(ended(1, "cannot decrypt"));

  await pipeline.encrypt("production", "");
  expect(await pipeline.job("deploy")).toEqual(ended(2, "this input is empty"));
  await pipeline.encrypt("production", 'db: {password: "hunter2');
  expect(await pipeline.job("plan")).toEqual(ended(2, "proa: error"));
  expect(await pipeline.values()).toEqual(production);
});

changeTest("the commit is the message of a deployment, whatever its subject is", async (pipeline) => {
  const special = `--help 'a' "b" $(touch marker) \`touch marker\` $HOME \\n %s *`;
  for (const [subject, kept] of [
    [special, special],
    ["🚀".repeat(200), `${"🚀".repeat(35)}..`],
  ]) {
    const hash = await pipeline.commit(subject);
    expect(await pipeline.job("deploy", failingCheck)).toEqual(ended(7, "was undone"));
    const history = await pipeline.node.ok("proa kv history --prefix app/ --space production --limit 2 --json");
    expect(JSON.parse(history).revisions).toMatchObject([
      { author: "production-deploy", message: "Undo: the check exited with 37" },
      { author: "production-deploy", message: `${hash} ${kept}` },
    ]);
  }
  expect(existsSync(join(pipeline.runner.home, "config/marker"))).toBe(false);
});

changeTest("a commit is listed once, also if it adopts a hotfix", async (pipeline) => {
  await pipeline.node.ok(hotfix);
  pipeline.write("production.yaml", "db: {host: db2}\nworkers: 16\n");
  const hash = await pipeline.commit("Keep 16 workers");
  for (let run = 0; run < 2; run++) expect(await pipeline.job("deploy")).toMatchObject({ status: 0 });
  const history = await pipeline.node.ok("proa kv history --prefix '' --space production --json");
  expect(history.split(hash)).toHaveLength(2);
});

changeTest("an older commit never replaces a newer one, and a revert in git deploys", async (pipeline) => {
  const { runner } = pipeline;
  const refused = ended(1, "lacks the commit");
  pipeline.write("production.yaml", "db: {host: db1}\nworkers: 8\n");
  await pipeline.commit("Stay with the first database");
  expect(await pipeline.job("deploy")).toEqual(ended(0, "no changes"));
  await runner.ok("git branch newest && git branch older HEAD~ && git checkout -q older");
  expect(await pipeline.job("deploy")).toEqual(refused);
  for (const options of ["--single-branch", "--depth 1"])
    expect(await pipeline.jobInClone(`${options} --branch older`)).toEqual(refused);
  expect(await pipeline.values()).toEqual(production);

  await runner.ok("git checkout -q newest && git revert --no-edit HEAD");
  expect(await pipeline.jobInClone("--depth 1 --branch newest")).toEqual(ended(0, "changed 1"));
  expect(await pipeline.values()).toEqual({ ...production, "db/host": "db2" });
});

test.skipIf(reason !== null)(`the runner installs only the pinned executable${leftOut(reason)}`, () =>
  inTempDirectory(async (cwd) => {
    cpSync(example, join(cwd, "config"), { recursive: true });
    // Compressing the executable itself would take seconds.
    const release = gzipSync(`#!/bin/sh\necho downloaded; exec '${proaBinary()}' "$@"\n`);
    writeFileSync(join(cwd, "proa-1.2.3-linux-x64.gz"), release);
    const RELEASE_SHA256 = createHash("sha256").update(release).digest("hex");
    const pinned = { RELEASE_URL: `file://${cwd}`, RELEASE_VERSION: "1.2.3", RELEASE_SHA256 };
    const install = (changes: object) =>
      run("sh", ["-c", jobCommands.install], { cwd, env: { ...pinned, ...changes } });

    for (const wrong of [{ RELEASE_SHA256: "0".repeat(64) }, { RELEASE_SHA256: "" }, { RELEASE_VERSION: "1.2.4" }]) {
      expect((await install(wrong)).status).toBeGreaterThan(0);
      expect(existsSync(join(cwd, "config/.bin/proa"))).toBe(false);
    }
    expect(await install({})).toMatchObject({ status: 0, stdout: expect.stringContaining("downloaded\nproa ") });
  }),
);
