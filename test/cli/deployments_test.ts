/** `kv history`, `kv diff` and `kv revert` with the deployments of a prefix, and `kv apply --check`. */
import { expect, test } from "bun:test";
import { quoteWord } from "../../src/lib/text/shell_quote.ts";
import { targetFlags, withSingleNode } from "../cluster/single_node.ts";
import { run } from "../helpers/run.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { commandsWith } from "./in_process.ts";
import { proaCommand } from "./proa.ts";

const noTerminal = missing(["script"]);
const withoutTimes = (text: string): string => text.replaceAll(/\d{4}-\d\d-\d\dT[\d:]+Z/g, "TIME").replaceAll("\r", "");

/** Begins with three deployments, a hotfix between the last two that the third keeps, and a compaction. */
function withDeployments(body: (scene) => Promise<void>): Promise<void> {
  return withSingleNode(async ({ client, endpoint }) => {
    const env = { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s", TZ: "UTC", NO_COLOR: "1" };
    const inProcess = commandsWith({ env });
    await client.apply("app/", { host: "db1", pool: 1 }, { message: "first" });
    await client.apply("app/", { host: "db2", pool: 1 });
    await client.put("app/pool", "2", { message: "INC-7" });
    await client.apply("app/", { host: "db3", pool: 2 }, { message: "third" });
    await client.put("other", "1");
    await client.admin.compact();
    const proa = async (line: string): Promise<string> => withoutTimes(await inProcess(`proa ${line}`));
    await body({ client, env, proa });
  });
}

test("kv revert goes back one deployment at a time, and overwrites a hotfix only on request", () =>
  withDeployments(async ({ client, proa }) => {
    expect(await proa("kv revert --prefix app/ --dry-run --values")).toContain("~ app/host\n    -db3\n    +db2\n");
    expect(await proa("kv revert --prefix app/")).toBe("restored 2 keys, deleted 0 rev=7 deployment=2\n");
    await client.put("app/extra", "1", { message: "INC-9" });
    const refusal = await proa("kv revert --prefix app/ -m why");
    expect(refusal).toMatch(/^hotfix: app\/extra was written at TIME \(revision 8\): "INC-9"\n.*exit 6$/s);
    const [overwrite] = /kv revert --prefix app\/ --deployment 1 .*/.exec(refusal);
    expect(await proa(overwrite)).toEndWith("restored 1 keys, deleted 1 rev=9 deployment=1\n");
    expect(JSON.parse(await proa("kv revert --prefix app/ --deployment 3 --json"))).toEqual({
      ...{ deployment: 3, restored: 2, deleted: 0, revision: 10, hotfixes: [] },
    });
    expect(await proa("kv revert --prefix app/ --deployment 9")).toMatch(
      /has no deployment 9\n.* --deployments.*exit 5$/s,
    );
    for (const options of [
      "app/host --deployment 1",
      "--prefix app/ --deployment 1 --rev 2",
      "--prefix app/ --no-atomic",
    ])
      expect(await proa(`kv revert ${options}`)).toEndWith("exit 2");
  }));

test("the undo of a deployment by its revisions puts the one before into effect", () =>
  withDeployments(async ({ client, proa }) => {
    const current = async () => (await client.deployments("app/")).find(({ status }) => status === "current").number;
    const { revisions } = JSON.parse(await proa("kv history --prefix app/host --limit 1 --json"));
    expect(revisions[0].undo).toBe(`proa kv revert --prefix app/ --rev 4 --until 5 ${targetFlags}`);
    await proa(revisions[0].undo.slice("proa ".length));
    expect(await current()).toBe(2);
    await proa("kv revert app/host");
    expect(await current()).toBe(2);
    await proa("kv revert --prefix app/ --rev 2");
    expect(await current()).toBe(1);
  }));

test("kv diff compares deployments, without the keys that have a lease", () =>
  withDeployments(async ({ client, proa }) => {
    await client.put("app/service", "up", { ttlMs: 600_000 });
    expect(await proa("kv diff --prefix app/ --keys-only --exit-code -q")).toEndWith(
      "\n~ app/host\n~ app/pool\nexit 7",
    );
    expect(await proa("kv diff --prefix app/ --deployment 3 --exit-code -q")).toBe("");
    expect(JSON.parse(await proa("kv diff --prefix app/ --deployment 2 --deployment 1 --json"))).toMatchObject({
      ...{ from_deployment: 2, until_deployment: 1 },
      changes: [{ key: "app/host", before: "db2", after: "db1" }],
    });
  }));

test("kv history lists the deployments, and the writes between them below the compacted revision", () =>
  withDeployments(async ({ proa }) => {
    await proa("kv revert --prefix app/ -m INC-8");
    const lines = ['3\trolled_back\t5\tTIME\t-\tapp/\t"third"\n', "2\tcurrent\t3\tTIME\t-\tapp/\t-\n"];
    expect(await proa("kv history --prefix app/ --deployments --since 3")).toBe(lines.join(""));
    expect(await proa("kv history --prefix '' --deployments --below 5 --limit 1 -q")).toBe(lines[1]);
    expect(await proa("kv history --prefix app/ --deployments --author ada")).toEndWith("exit 5");
    expect(JSON.parse(await proa("kv history --prefix app/ --json")).revisions).toMatchObject([
      { revision: 7, restores: 2, message: "INC-8" },
      { revision: 5, deployment_number: 3, deployment_status: "rolled_back", deployment_prefix: "app/" },
      { revision: 4, message: "INC-7", time: "TIME" },
      { revision: 3, deployment_number: 2, deployment_status: "current" },
      { revision: 2, deployment_number: 1, deployment_status: "superseded" },
    ]);
    const undo = `proa kv revert --prefix app/ --rev 3 --until 4 ${targetFlags}`;
    expect(await proa("kv history --prefix app/ -q")).toContain(`\n4\tTIME\t-\tput\tapp/pool\t${undo}\n`);
  }));

test.skipIf(noTerminal !== null)(
  `at a terminal, the history marks deployments and has one undo${leftOut(noTerminal)}`,
  () =>
    withDeployments(async ({ env }) => {
      const onTerminal = async (args: string): Promise<string> => {
        const command = `${proaCommand.map(quoteWord).join(" ")} kv history --prefix app/ ${args}`;
        return withoutTimes((await run("script", ["-qc", command, "/dev/null"], { env })).stdout);
      };
      expect(await onTerminal("--since 3")).toBe(`deployment 3, in effect
revision 5  TIME  (no author)  "third"
~ app/host
~ app/pool
undo: proa kv revert --prefix app/ --deployment 2 ${targetFlags}

revision 4  TIME  (no author)  "INC-7"
~ app/pool

deployment 2
revision 3  TIME  (no author)
~ app/host
`);
      expect(await onTerminal("--deployments")).toMatch(
        /^DEPLOYMENT +STATUS .*\n3 +in effect +5 +TIME +\(no author\) +"third"\n/,
      );
    }),
);

test("kv apply --check undoes the apply unless its command succeeds, and keeps stdout for JSON", () =>
  withDeployments(async ({ client, env, proa }) => {
    const [program, ...words] = proaCommand;
    const apply = (check: string, stdin = "host: db4\npool: 3\n") =>
      run(program, [...words, ..."kv apply - --from yaml --prefix app/ --json --check".split(" "), check], {
        env,
        stdin,
      });
    await client.put("app/pool", "3");
    // The last check would pass, but the apply gets SIGTERM.
    for (const [check, status] of [
      ["false", 7],
      ["no-such-check", 7],
      ["trap 'exit 0' TERM; kill $PPID; while :; do sleep 0.1; done", 143],
    ]) {
      expect(await apply(check)).toMatchObject({ status, stderr: expect.stringContaining("The apply was undone") });
      expect((await client.get("app/host")).text).toBe("db3");
    }
    const { deployments } = JSON.parse(await proa("kv history --prefix app/ --deployments --json"));
    expect(deployments.filter((one) => one.check_failed).map((one) => one.number)).toEqual([6, 5, 4]);
    const { status, stdout } = await apply("echo healthy");
    expect([status, JSON.parse(stdout).deployment]).toEqual([0, 7]);
    expect((await client.apply("app/", { host: "db4", pool: 4 })).deployment).toBe(8);
    expect((await apply(" ")).status).toBe(2);
  }));

test("kv apply --check undoes the deployment of a killed job, and fails if its input was changed", () =>
  withDeployments(async ({ client, env }) => {
    const [program, ...words] = proaCommand;
    const apply = (check: string) =>
      run(program, [...words, ..."kv apply - --from yaml --prefix app/ --check".split(" "), check], {
        env,
        stdin: "host: db4\npool: 2\n",
      });
    await apply("kill -KILL $PPID");
    expect(await apply("false")).toMatchObject({ status: 7, stderr: expect.stringContaining("deployment was undone") });
    expect((await client.get("app/host")).text).toBe("db3");
    const hotfix = `${proaCommand.map(quoteWord).join(" ")} put app/host db5`;
    expect(await apply(hotfix)).toMatchObject({
      status: 6,
      stderr: expect.stringContaining("not in effect: app/host"),
    });
  }));

test.each(["", "--check true"])("no apply takes back the printed undo of kv apply %s", (options) =>
  withDeployments(async ({ client, env, proa }) => {
    const [program, ...words] = proaCommand;
    const args = `kv apply - --from yaml --prefix app/ --json ${options}`.trim().split(" ");
    const { stdout } = await run(program, [...words, ...args], { env, stdin: "host: db4\npool: 2\n" });
    await proa(JSON.parse(stdout).undo.replace(/^proa /, ""));
    const { conflicts } = await client.apply("app/", { host: "db4", pool: 3 }, { failOnHotfix: true });
    expect(conflicts).toMatchObject([{ key: "host" }]);
  }),
);
