/** The exit status and the effect of commands whose reader has closed the pipe. */
import { expect, test } from "bun:test";
import { withSingleNode } from "../cluster/single_node.ts";
import { desertedEndpoint } from "../client/foreign_server.ts";
import { run } from "../helpers/run.ts";
import { proaCommand } from "./proa.ts";

/** Runs a command line of bash, in which descriptor 3 is a pipe whose reader has exited. */
async function statusOf(line: string, endpoint: string): Promise<number | null> {
  const script = `program=("$@"); proa() { "\${program[@]}" "$@"; }; exec 3> >(true); wait $!; ${line}`;
  const env = { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" };
  return (await run("bash", ["-c", script, "bash", ...proaCommand], { env })).status;
}

test("a closed pipe changes no verdict, and ends a listing or a watch with 0", () =>
  withSingleNode(async ({ client, endpoint }) => {
    for (const value of ["1", "2"]) await client.put("app/a", value);
    const statuses = {
      "echo a: 3 | proa kv apply - --prefix app/ --dry-run --exit-code": 7,
      "echo a: 3 | proa kv apply - --prefix app/ --if-rev 2 --json": 6,
      "proa kv diff app/a --exit-code --output jsonl": 7,
      "proa kv revert --prefix app/ --rev 1 --until 2": 6,
      "proa kv revert --prefix app/ --rev 1 --until 2 --atomic --dry-run --json": 6,
      "printf 'if missing app/a\\nthen put b 1' | proa kv txn --must": 6,
      [`proa probe -e ${await desertedEndpoint()} --patience 10ms`]: 3,
      "proa backup save /dev/fd/4 4>&3": 9,
      "proa probe": 0,
      "proa kv watch --prefix app/ --initial": 0,
      "proa cluster events --follow": 0,
      "proa cluster status --watch": 0,
    };
    for (const [line, status] of Object.entries(statuses))
      expect([line, await statusOf(`${line} >&3 2>&3`, endpoint)]).toEqual([line, status]);
  }));

test("a batch runs all its lines although the reader has closed the pipe", () =>
  withSingleNode(async ({ client, endpoint }) => {
    // The reads between the writes fill several buffers of the pipe.
    const lines = `{ echo put a 1; for n in {1..300}; do echo get ${"m".repeat(1000)}; done; echo put b 2; }`;
    expect(await statusOf(`${lines} | proa kv batch >&3`, endpoint)).toBe(5);
    expect((await client.get("b"))?.text).toBe("2");
  }));

test("an endless batch of reads ends with its reader", () =>
  withSingleNode(async ({ client, endpoint }) => {
    await client.put("a", "1");
    expect(await statusOf("yes 'get a' | proa kv batch >&3", endpoint)).toBe(0);
  }));
