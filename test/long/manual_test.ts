/** The console examples of the manual print what they show. Each page runs at a terminal against a new demo. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { quoteWord } from "../../src/lib/text/shell_quote.ts";
import { EmbeddedHost } from "../e2e/embedded_host.ts";
import { withDemo } from "../e2e/local_demo.ts";
import { deviations, stepsOf } from "../e2e/transcript.ts";
import { extendedTest } from "../helpers/all_setups.ts";
import { PATH, proaBinary } from "../helpers/binary.ts";
import { faketimeVariables } from "../helpers/faketime.ts";
import { freePort } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { consoleBlocks } from "./console_blocks.ts";

/**
 * `setup` creates the state that a page assumes. With `isScript`, the commands share one shell and have no terminal.
 * `varying` matches output that depends on the earlier examples of the page.
 * "The manual" in docs/internals/testing.md lists the tests of the other pages.
 */
const pages = [
  { page: "reference/etcd.md" },
  { page: "reference/http.md" },
  { page: "reference/limits.md" },
  { page: "guides/keys.md", setup: "export PROA_EDITOR='sed -i s/8000/8080/'" },
  { page: "guides/recipes.md", isScript: true },
  { page: "reference/scripts.md" },
  { page: "guides/contexts.md", setup: "proa cert ca && proa cert client ada" },
  {
    page: "guides/importing.md",
    setup: String.raw`printf 'db:\n  host: db2\n  port: 5432\n' >app.yaml &&
      for n in 1 2 3 4; do proa put app/port 8080; done && proa put app/db/host db1`,
  },
  { page: "operating/monitoring.md" },
  { page: "operating/spaces.md", nodes: 3 },
  {
    page: "operating/backups.md",
    setup: "proa space create team-a && proa put greeting hello && proa put greeting hello --space team-a",
  },
];

/** The date and time of a timestamp. Midnight stays, because it is the start of a period and not the time of the run. */
const timestamp = /\d{4}-\d\d-\d\d(?:T(?!00:00:00)\d\d:\d\d:\d\d|(?=T))/g;

const reason = missing(["script", "curl", "etcdctl"]);

for (const { page, setup = "true", nodes = 1, isScript = false, varying } of pages) {
  test.skipIf(reason !== null)(`the examples in docs/${page} print their documented output${leftOut(reason)}`, () =>
    withDemo(async (demo) => {
      const etcdPort = await freePort();
      const started = await demo.proa(`demo up --nodes ${nodes}${nodes === 1 ? ` --etcd-port ${etcdPort}` : ""}`);
      expect(started.status).toBe(0);
      const { nodes: members } = await demo.status();
      const text = readFileSync(join(import.meta.dirname, "../../docs", page), "utf8")
        .replaceAll(/127\.0\.0\.1:500(\d)/g, (address, id) => members[id - 1]?.service ?? address)
        .replaceAll("127.0.0.1:2379", `127.0.0.1:${etcdPort}`)
        .replaceAll(/\d+ bytes/g, "… bytes")
        .replaceAll(/^((?!\$ ).*--cluster-id )[\da-f-]+/gm, "$1…")
        .replaceAll("curl -N", "curl -sN --max-time 3");
      const steps = consoleBlocks(text).flatMap((block) => stepsOf(block));
      expect(steps.length).toBeGreaterThan(0);
      const lines = steps.flatMap(({ command, expected }) => [
        `$ ${isScript ? command : `script -qc ${quoteWord(command)} /dev/null | tr -d '\\r'`}`.replaceAll("\n", "\n> "),
        ...expected.map((line) => (varying ? line.replaceAll(varying, "…") : line).replaceAll(timestamp, "…")),
      ]);
      const transcript = join(demo.home, "transcript");
      writeFileSync(transcript, [`$ { ${setup.replaceAll("\n", " ")}; } >/dev/null 2>&1`, ...lines].join("\n"));
      const env = {
        ...demo.environment,
        PATH,
        XDG_CONFIG_HOME: demo.home,
        NO_COLOR: "1",
        TZ: "UTC",
      };
      expect(await deviations(transcript, { directory: demo.home, env })).toEqual([]);
    }),
  );
}

const noJq = missing(["jq"]);

test.skipIf(noJq !== null)(`the commands for users of Consul, Redis and flock succeed in order${leftOut(noJq)}`, () =>
  withDemo(async (demo) => {
    expect((await demo.proa("demo up --nodes 1")).status).toBe(0);
    writeFileSync(join(demo.home, "job"), "#!/bin/sh\necho the job ran\n", { mode: 0o755 });
    const page = readFileSync(join(import.meta.dirname, "../../docs/guides/coming_from.md"), "utf8");
    const lines = [...page.matchAll(/^\| .*? \| `((?:printf|proa) [^`]*)`/gm)].map(([, line]) =>
      line.replace("\\|", "|"),
    );
    expect(lines).toHaveLength(41);
    const host = new EmbeddedHost(demo.home, "", "");
    Object.assign(host.options.env, demo.environment);
    const printed = new Map<string, string>();
    for (const line of lines) {
      const ending = line.startsWith("proa watch") ? `${line.includes("--write") ? "" : " --initial"} --count 1` : "";
      const { status, stdout, stderr } = await host.run(`${line.includes("./job") ? "exec " : ""}${line}${ending}`);
      expect([line, status, stderr]).toEqual([line, 0, expect.any(String)]);
      if (line.includes("./job")) expect([line, stdout]).toEqual([line, expect.stringContaining("the job ran")]);
      printed.set(line, stdout);
    }
    expect(printed.get("proa ls app/ --values")).toBe("app/port\t80\n");
    expect(printed.get("proa ls user/2/ --values")).toBe("user/2/name\tgrace\n");
    expect(printed.get("proa ls --count")).toBe("5\n");
  }),
);

/** alarms_test.ts checks the error of a full disk, which needs a mount. */
extendedTest("troubleshooting.md quotes the errors that commands print", () =>
  withDemo(async (demo) => {
    const succeed = async (line: string): Promise<void> => expect(await demo.proa(line)).toMatchObject({ status: 0 });
    const errors: string[] = [];
    const fail = async (line: string): Promise<unknown> => errors.push((await demo.proa(line)).stderr.split("\n")[0]);

    await succeed("demo up --secure --nodes 1");
    const endpoint = `-e ${(await demo.status()).nodes[0].service}`;
    const ca = join(demo.directory, "tls", "ca.crt");
    const env = { ...faketimeVariables(), FAKETIME: "-3d" };
    const issue = ["cert", "client", "ada", "--days", "1", "--ca", ca, "--ca-key", ca.replace(/crt$/, "key")];
    expect(await run(proaBinary(), issue, { cwd: demo.home, env })).toMatchObject({ status: 0 });
    const withoutDemo = await run(proaBinary(), `get greeting ${endpoint}`.split(" "), { env: { HOME: demo.home } });
    errors.push(withoutDemo.stderr.split("\n")[0]);
    await fail(`get greeting ${endpoint} --ca ${ca} --cert ${join(demo.home, "tls", "ada.crt")}`);
    await succeed("demo down --wipe");
    await fail(`get greeting ${endpoint} --timeout 1s`);

    for (const line of ["demo up", "user add root:secret", "user add ada:secret", "auth enable"]) await succeed(line);
    await fail("get greeting");
    await fail("get greeting --user ada:wrong");
    await fail("get app/port --user ada:secret");
    await succeed("auth disable --user root:secret");
    await succeed("demo kill 2 3");
    await until("node 1 knows no leader", async () => (await demo.json("node status"))["leader"] === null);
    await fail("put greeting hello --timeout 2s");

    const page = readFileSync(join(import.meta.dirname, "../../docs/operating/troubleshooting.md"), "utf8");
    const quoted = page.split("\n").filter((line) => line.startsWith("proa: error:") && !line.includes("NOSPACE"));
    const withoutDetails = (line: string): string => line.replace(/ \(.*\)$/, "").replaceAll(/\d+/g, "0");
    expect(quoted.map(withoutDetails).sort()).toEqual(errors.map(withoutDetails).sort());
  }),
);

test("every recipe has fewer than 20 lines, and shows output", () => {
  const [, ...recipes] = readFileSync(join(import.meta.dirname, "../../docs/guides/recipes.md"), "utf8").split(/^## /m);
  const showsOutput = (recipe: string): boolean => /^\$ .*\n[^$`>]/m.test(recipe);
  expect(recipes).toHaveLength(6);
  expect(recipes.filter((recipe) => recipe.trim().split("\n").length >= 20 || !showsOutput(recipe))).toEqual([]);
});
