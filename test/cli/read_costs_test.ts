/** How many requests, bytes, connections and system calls the commands need to read many keys. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { splitWords } from "../../cli/input/shell_words.ts";
import type { Client } from "../../src/mod.ts";
import { targetFlags, withSingleNode } from "../cluster/single_node.ts";
import { countingRelay } from "../helpers/counting_relay.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { proa } from "./in_process.ts";
import { proaCommand } from "./proa.ts";

const noStrace = missing(["strace"]);

interface Cost {
  readonly stdout: string;
  /** The query of each request. */
  readonly queries: readonly URLSearchParams[];
  readonly responseBytes: number;
  readonly connections: number;
}

type Measure = (line: string) => Promise<Cost>;

/** Each command reaches the node through a relay of its own, which counts its traffic. */
function withNode(body: (client: Client, measure: Measure) => Promise<void>): Promise<void> {
  return withSingleNode(({ client, service }) =>
    body(client, async (line) => {
      using relay = await countingRelay(service.port);
      const env = { PROA_ENDPOINTS: `127.0.0.1:${relay.port}`, PROA_TIMEOUT: "5m" };
      const { stdout, stderr, status } = await proa(splitWords(line), { env });
      expect(status, stderr).toBe(0);
      const queries = [...relay.sent.matchAll(/^GET \S+\?(\S+)/gm)].map(([, query]) => new URLSearchParams(query));
      return { stdout, queries, responseBytes: relay.responseBytes, connections: relay.connections };
    }),
  );
}

function putMany(client: Client, count: number, keyOf: (at: number) => string) {
  return client.txn(
    { then: Array.from({ length: count }, (_, at) => ({ put: keyOf(at), value: "v" })) },
    { large: true },
  );
}

const linesOf = ({ stdout }: Cost): number => stdout.split("\n").length - 1;

test("ls --count downloads no keys, and equals the number of lines of the listing", () =>
  withNode(async (client, measure) => {
    const { revision } = await putMany(client, 300, (at) => `app/${at % 3}/key${at}`);
    await client.deleteRange({ prefix: "app/1/" });
    await client.put("other", "v");
    const ranges = ["", "app/", "none/", "--start app/0/key2 --end app/2/key5", "app/ --consistency stale"];
    const options = [`app/ --rev ${revision}`, "app/ --limit 7", "app/ --limit 999"];
    const listed = ["app/ --depth 1", "app/ --search key2"];
    for (const flags of [...ranges, ...options, ...listed]) {
      const counted = await measure(`kv ls ${flags} --count --json`);
      const count = linesOf(await measure(`kv ls ${flags}`));
      expect([flags, JSON.parse(counted.stdout)]).toEqual([flags, { revision: revision + 2, count }]);
      if (!listed.includes(flags)) expect(counted.responseBytes).toBeLessThan(1000);
    }
  }));

test.each([
  ["kv ls app/", 4100, ["4000", "4000"]],
  ["kv ls app/ --limit 4050", 4050, ["4000", "50"]],
  ["kv del --prefix app/ --dry-run", 4101, ["4000", "4000"]],
])("%s reads pages with a limit, at one revision", (line, lines, limits) =>
  withNode(async (client, measure) => {
    const { revision } = await putMany(client, 4100, (at) => `app/${at}`);
    const cost = await measure(line);
    expect([linesOf(cost), cost.queries.map((query) => query.get("limit"))]).toEqual([lines, limits]);
    expect(cost.queries.map((query) => query.get("revision"))).toEqual([null, String(revision)]);
  }),
);

test("ls prints all keys if a compaction passes its revision while the reader of its output waits", () =>
  withSingleNode(async ({ client, endpoint }) => {
    // One page of these keys overfills a pipe.
    await putMany(client, 8100, (at) => `app/${at}`.padEnd(100, "x"));
    const reader = 'read -r first; "$@" kv put a 1 -q; "$@" kv put a 2 -q; "$@" cluster compact --yes >&2; wc -l';
    const script = `"$@" kv ls app/ | { ${reader}; }`;
    const { stdout, stderr } = await run("sh", ["-c", script, "sh", ...proaCommand], {
      env: { PROA_ENDPOINTS: endpoint },
    });
    expect(Number(stdout), stderr).toBe(8099);
    await expect(client.get("app/0", { revision: 2 })).rejects.toMatchObject({ code: "COMPACTED" });
  }));

test("the history of a key is read in pages with a limit", () =>
  withNode(async (client, measure) => {
    await Promise.all(Array.from({ length: 4100 }, () => client.put("key", "v")));
    const cost = await measure("kv history key");
    expect([linesOf(cost), cost.queries.map((query) => query.get("limit"))]).toEqual([4100, ["4000", "4000"]]);
  }));

test("the pages of a command share a connection", () =>
  withNode(async (client, measure) => {
    await putMany(client, 1500, (at) => `app/${at % 5}/${at}`);
    const cost = await measure("kv ls app/ --depth 1");
    expect([linesOf(cost), cost.queries.length, cost.connections]).toEqual([5, 6, 1]);
  }));

test.skipIf(noStrace !== null)(`history --prefix reads the contexts once for all revisions${leftOut(noStrace)}`, () =>
  withSingleNode(({ client, endpoint }) =>
    inTempDirectory(async (directory) => {
      const [env, trace] = [{ XDG_CONFIG_HOME: directory }, join(directory, "trace")];
      await proa(["context", "add", "local", "--endpoints", endpoint], { env });
      await Promise.all(Array.from({ length: 50 }, (_, at) => client.put(`--rev/${at}`, "v")));
      const history = async (limit: number) => {
        const args = ["kv", "history", "--prefix=--rev", "--limit", String(limit)];
        const { stdout } = await run("strace", ["-fo", trace, "-e", "trace=%file", ...proaCommand, ...args], { env });
        return { lines: stdout.trim().split("\n"), reads: readFileSync(trace, "utf8").match(/contexts\.json/g).length };
      };
      await history(1); // the first command refreshes the context
      const [one, all] = [await history(1), await history(50)];
      expect([all.lines.length, all.reads]).toEqual([50, one.reads]);
      expect(all.lines[49]).toEndWith(
        `\tproa kv revert --prefix=--rev --allow-unseparated-prefix --rev 1 --until 2 ${targetFlags}`,
      );
    }),
  ),
);
