/** The console examples of the manual print what they show. Each page runs at a terminal against a new demo. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { quoteWord } from "../../src/lib/shell_quote.ts";
import { withDemo } from "../e2e/local_demo.ts";
import { deviations, stepsOf } from "../e2e/transcript.ts";
import { PATH } from "../helpers/binary.ts";
import { freePort } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";

/**
 * `setup` creates the state that a page assumes. With `isScript`, the commands share one shell and have no terminal.
 * `varying` matches output that depends on the earlier examples of the page.
 * runbook_test.ts and raft_examples_test.ts run the two tutorials.
 */
const pages = [
  { page: "etcd.md" },
  { page: "reference/http.md" },
  { page: "reference/limits.md" },
  { page: "guides/keys.md", setup: "export PROA_EDITOR='sed -i s/8000/8080/'" },
  { page: "guides/recipes.md", isScript: true, varying: /(?<=^(?:then rev=|else rev=|lease ))\d+/g },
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
      const text = readFileSync(join(import.meta.dirname, "../../docs", page), "utf8")
        .replaceAll("127.0.0.1:5001", (await demo.status()).nodes[0].service)
        .replaceAll("127.0.0.1:2379", `127.0.0.1:${etcdPort}`)
        .replaceAll(/\d+ bytes/g, "… bytes")
        .replaceAll("curl -N", "curl -sN --max-time 3");
      const steps = [...text.matchAll(/^```console\n([^]*?)^```/gm)].flatMap(([, block]) => stepsOf(block));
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

test("every recipe has fewer than 20 lines, and shows output", () => {
  const [, ...recipes] = readFileSync(join(import.meta.dirname, "../../docs/guides/recipes.md"), "utf8").split(/^## /m);
  const showsOutput = (recipe: string): boolean => /^\$ .*\n[^$`>]/m.test(recipe);
  expect(recipes).toHaveLength(8);
  expect(recipes.filter((recipe) => recipe.trim().split("\n").length >= 20 || !showsOutput(recipe))).toEqual([]);
});
