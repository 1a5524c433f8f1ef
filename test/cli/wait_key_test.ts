/** `proa wait key`, and the outcomes on which scripts branch, as a process against a real node. */
import { expect, test } from "bun:test";
import { desertedEndpoint } from "../client/foreign_server.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { proa as inProcess } from "./in_process.ts";
import { jsonError, proa } from "./proa.ts";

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
      expect([line, (await inProcess(`wait key ${line} -e ${endpoint}`.split(" "))).status]).toEqual([line, 2]);
    expect(await timedOut).toMatchObject({
      status: 124,
      stderr: 'proa: error: Timed out waiting for the prefix "b/" to be empty (at revision 2, the count was 1)\n',
    });
  }));

test("-q leaves a negative answer to the exit status, but not JSON or a failure", () =>
  withSingleNode(async ({ endpoint, client }) => {
    const run = on(endpoint);
    await client.put("k", "text");
    await client.lease.grant({ id: 7, ttlMs: 600_000 });
    const answers = {
      "get none": 5,
      "del none": 5,
      "kv history none": 5,
      "lease ttl 8": 5,
      "lease revoke 8": 5,
      "user show none": 5,
      "role show none": 5,
      "space show none": 5,
      "put k v --if-absent": 6,
      "del k --if-rev 9": 6,
      "lease grant 1m --id 7": 6,
      "kv diff k --rev 1 --exit-code": 7,
      "leader show --check --node 2": 7,
    };
    const checks = Object.entries(answers).map(async ([line, status]) =>
      expect({ line, ...(await run(`${line} -q`)) }).toMatchObject({ line, status, stderr: "" }),
    );
    await Promise.all(checks);
    expect((await run("get none")).stderr).toContain("there is no such key");
    expect(jsonError((await run("get none -q --json")).stderr)["code"]).toBe("NOT_FOUND");
    for (const line of ["kv incr k", "put k v --lease 8", "get k --rev 99"])
      expect((await run(`${line} -q`)).stderr).toStartWith("proa: error: ");
  }));

test("a wait ends at once if a certificate exists but cannot be read, and at its timeout if it stays missing", async () => {
  const run = on(await desertedEndpoint());
  expect((await run("wait leader --ca / --timeout 1h")).status).toBe(8);
  expect((await run("wait leader --ca /nowhere/ca.crt --timeout 200ms")).status).toBe(8);
  expect((await run("wait leader --context nowhere --timeout 200ms")).status).toBe(2);
});

test("wait key rejects the empty prefix, which any key would satisfy", async () => {
  const { status, stderr } = await inProcess(["wait", "key", "--prefix", ""]);
  expect([status, stderr]).toEqual([2, expect.stringContaining("--allow-empty-prefix")]);
});
