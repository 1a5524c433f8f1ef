/** No message of a command or of the library repeats a secret that was passed in the wrong place. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { inspect } from "node:util";
import { jsonCodec } from "../../src/client/views/codec.ts";
import { connect, startNode } from "../../src/mod.ts";
import { newPrivateKey } from "../../src/net/tls/keys.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { proa } from "./in_process.ts";

const key = newPrivateKey();
const clusterKey = "fedcba9876543210".repeat(4);
const password = "hunter2";
const fragments = [
  key.split("\n")[2]?.slice(0, 16) ?? "",
  btoa(key).slice(140, 156),
  clusterKey.slice(0, 16),
  password,
];

function leaks(text: string): boolean {
  return fragments.some((fragment) => text.includes(fragment));
}

test("the error of a command repeats no misplaced secret", () =>
  inTempDirectory(async (directory) => {
    writeFileSync(join(directory, "cluster.key"), clusterKey);
    const leaking: string[] = [];
    for (const args of [
      ["get", "a", `--key=${key}`],
      ["get", "a", "--json", "--cert", btoa(key)],
      ["get", "a", "-e", `ada:${password}@127.0.0.1:1`],
      ["get", "a", `--usr=ada:${password}`],
      ["gte", "a", "--user", `ada:my ${password}`],
      ["node", "start", "--tokn", clusterKey],
      ["user", "add", "ada", password],
      ["--user", "ada", password, "get", "a"],
      ["lock", "a", "--user", `ada:${password}`, "true", "-n", "4"],
      ["context", "import", JSON.stringify({ key, password })],
      ["kv", "txn", "-f", "cluster.key"],
      ["node", "start", "--cluster-key-file", clusterKey],
      ["node", "start", "--join", "127.0.0.1:1", "--token-file", clusterKey],
    ]) {
      const { status, stdout, stderr } = await run(proaBinary(), args, { cwd: directory, env: { HOME: directory } });
      expect([2, 8]).toContain(status);
      if (leaks(stdout + stderr)) leaking.push(stdout + stderr);
    }
    expect(leaking).toEqual([]);
  }));

test("an error omits a secret in place of any path, address, setting or unknown name", () =>
  withSingleNode(({ endpoint }) =>
    inTempDirectory(async (cwd) => {
      for (const secret of [key, `proa1-${clusterKey}`, `http://ada:${password}@127.0.0.1:1`])
        for (const line of [
          "backup info -- SECRET",
          "cluster remove -- SECRET",
          "cluster set history_age=SECRET",
          "config print --config=SECRET",
          "context use -- SECRET",
          "kv import --file=SECRET",
          "put a @SECRET",
          "role show -- SECRET",
          "set a -- SECRET",
        ]) {
          const args = line.split(" ").map((word) => word.replace("SECRET", secret));
          const { status, stderr } = await proa(args, { cwd, env: { PROA_ENDPOINTS: endpoint } });
          expect([status > 1, leaks(stderr)], stderr).toEqual([true, false]);
        }
    }),
  ));

test("a hint repeats a line with keys, but no line with a value, a path, a program or a credential", async () => {
  const hintOf = async (line: string) => (await proa(line.split(" "))).stderr.split("hint: ")[1];
  expect(await hintOf("watch --prefix db://a:b@c/ --rev 2")).toEndWith("watch --prefix db://a:b@c/ --from 2\n");
  expect(await hintOf("load pw")).toBe("the equivalent in proa is kv import\n");
  expect(await hintOf("get a --cacert pw")).toBe("the equivalent in proa is --ca\n");
  expect(await hintOf("set a pw")).toBe("the equivalent in proa is kv put\n");
  for (const line of [
    "kv dle a --user ada:pw",
    "user shw ada:pw",
    "lokc a -- login pw",
    "token revok pw",
    "context imprt pw",
  ])
    expect(await hintOf(line)).toMatch(/^did you mean \w+\? See proa help/);
});

test("NAME:PASSWORD in place of a name is not repeated", () =>
  withSingleNode(async ({ endpoint }) => {
    for (const line of ["user show NAME", "user rm NAME", "user grant NAME root", "context export --for NAME"]) {
      const args = [...line.replace("NAME", `ada:${password}`).split(" "), "-e", endpoint, "--timeout", "30s"];
      const { stderr } = await run(proaBinary(), args);
      expect(stderr).toContain("no user of that name");
      expect(stderr).not.toContain(password);
    }
  }));

test("a node does not repeat the password in an address, a setting or the name of a space or role", () =>
  withSingleNode(async ({ client: { admin } }) => {
    const url = `http://ada:${password}@127.0.0.1:1`;
    await admin.addUser({ name: "ada", password: null });
    const calls = [
      admin.changeUser("ada", { revoke: [url] }),
      admin.space(url),
      admin.createSpace({ name: url }),
      admin.changeSettings({ history_age: url }),
      admin.idOf(url),
    ];
    for (const result of await Promise.allSettled(calls))
      expect([result.status, leaks(inspect(result))]).toEqual(["rejected", false]);
  }));

test("a token with a line break is rejected without being repeated", () => {
  expect(() => connect({ credentials: { token: `${password}\n${password}` } })).toThrow(
    /^Cannot use the token: it has/,
  );
});

test("an error of the library has no misplaced secret in its message, stack, cause or properties", () =>
  inTempDirectory(async (data) => {
    const get = async (options: Parameters<typeof connect>[0]): Promise<unknown> => {
      await using client = connect({ endpoints: ["https://127.0.0.1:1"], timeoutMs: 500, ...options });
      return await client.get("a");
    };
    const results = await Promise.allSettled([
      get({ tls: { cert: key } }),
      get({ endpoints: [`https://ada:${password}@127.0.0.1:1`] }),
      get({ endpoints: [`ada:${password}@127.0.0.1:1`] }),
      startNode({ data, id: 1, servers: `1,ada:${password}@127.0.0.1:1` }),
      startNode({ data, id: 1, servers: "1,127.0.0.1:1,127.0.0.1:2", clusterKeyFile: clusterKey }),
    ]);
    expect(results.filter(({ status }) => status !== "rejected")).toEqual([]);
    expect(results.map((result) => inspect(result, { depth: 10, showHidden: true })).filter(leaks)).toEqual([]);
  }));

test("an error that quotes a value hides its password, and keeps the key", () =>
  withSingleNode(async ({ client }) => {
    const name = "db://a:b@c/";
    const url = `db://ada:${password}${"x".repeat(70)}@host/`; // the @ is beyond the quoted part
    await client.put(name, url);
    const schema = { "~standard": { validate: (value) => ({ issues: [{ message: `received ${value}` }] }) } };
    const texts = [
      await client.waitFor({ key: name, value: `${url}2` }, { timeoutMs: 200 }).catch(inspect),
      await jsonCodec(schema).encode(Buffer.from(name), url).catch(inspect),
    ];
    expect(texts.filter((text) => leaks(text) || !text.includes(name))).toEqual([]);
  }));

test("the error of a parser hides the password in its input", () =>
  withSingleNode(async ({ endpoint }) => {
    const url = `db://ada:${password}${"x".repeat(40)}@host/`;
    const wrong: string[] = [];
    for (const [line, stdin] of [
      [`man ${url}`],
      [`cluster set ${url.replace("x", "=")}`],
      [`space add a --voters ${url.replace("x", ",")}`],
      [`backup info ${url.replace("x", '"')}`],
      ["kv import", `key,value,${url}\na,b,c`],
      ["kv batch", `{"op":"put","key":"a","value":{"password":"${password}"},"lease":"${url}"}`],
      ["kv txn", `if ${url} a = 1`],
    ]) {
      const env = { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" };
      const { stdout, stderr } = await proa(line.split(" "), { env, stdin });
      if (stderr === "" || leaks(stdout + stderr)) wrong.push(`${line}: ${stdout}${stderr}`);
    }
    expect(wrong).toEqual([]);
  }));
