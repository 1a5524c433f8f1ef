/** `proa wait key`, and the outcomes on which scripts branch, as a process against a real node. */
import { expect, test } from "bun:test";
import { withSingleNode } from "../cluster/single_node.ts";
import { proa } from "./proa.ts";

const on = (endpoint: string) => (line: string) => proa(line.split(" "), { env: { PROA_ENDPOINTS: endpoint } });

test("wait key ends when its condition holds", () =>
  withSingleNode(async ({ endpoint, client }) => {
    const run = on(endpoint);
    await client.put("old", "");
    const lines = ["k --value new", "old --gone", "--prefix b/ --count 2", "b/ --prefix", "ff --key-encoding hex"];
    const waits = Promise.all(lines.map((line) => run(`wait key ${line}`)));
    const puts = ["k", "b/1", "b/2", Uint8Array.of(0xff)].map((put) => ({ put, value: "new" }));
    const { revision } = await client.txn({ then: [...puts, { delete: "old" }] });
    for (const ended of await waits) expect(ended).toEqual({ status: 0, stdout: `ok rev=${revision}\n`, stderr: "" });
    expect((await run("wait key --prefix b/ --json")).stdout).toBe(`{"revision":${revision},"count":2}\n`);
  }));

test("wait key names the last state at its timeout, and rejects contradictory flags", () =>
  withSingleNode(async ({ endpoint, client }) => {
    const run = on(endpoint);
    await client.put("b/1", "");
    const timedOut = run("wait key --prefix b/ --gone --timeout 2s");
    for (const line of ["--gone", "k --count 2", "k --value v --gone", "--prefix p --value v", "k --prefix p"])
      expect([line, (await run(`wait key ${line}`)).status]).toEqual([line, 2]);
    expect(await timedOut).toMatchObject({
      status: 124,
      stderr: 'proa: error: Timed out waiting for the prefix "b/" to be empty (at revision 2, the count was 1)\n',
    });
  }));
