/** The CLI against stub nodes: exit statuses and the exact output on each stream. */
import { describe, expect, test } from "bun:test";
import { spawn } from "../../helpers/child_process.ts";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import process from "node:process";
import {
  desertedEndpoint,
  foreignNode,
  nodeHeaders,
  ok,
  readyNode,
  refusal,
  withServers,
} from "../../client/foreign_server.ts";
import type { Reaction, Received } from "../../client/foreign_server.ts";
import { run as runProgram } from "../../helpers/run.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { proa } from "../../cli/in_process.ts";
import { jsonError, jsonObject, proa as executable, proaCommand } from "../../cli/proa.ts";
import { peer, report, servers } from "../../cli/reports.ts";
import { answering, withStub } from "../../cli/stub_node.ts";

const polling = (args: string[]) =>
  runProgram(process.execPath, [fileURLToPath(new URL("polling_clock.ts", import.meta.url)), ...args]);

const keyHeaders = {
  "X-Proa-Create-Revision": "2",
  "X-Proa-Mod-Revision": "3",
  "X-Proa-Version": "4",
  "X-Proa-Lease": "0",
};

function found(body: string | Uint8Array): Reaction {
  return { status: 200, headers: keyHeaders, body };
}

describe("usage", () => {
  test("help and version print to stdout and exit with 0", async () => {
    const help = await proa(["help", "kv", "put"]);
    expect([help.status, help.stderr]).toEqual([0, ""]);
    expect(help.stdout).toContain("proa kv put <key> <value>");
    const version = await executable(["-V"]);
    expect(version.stdout).toMatch(/^proa \d+\.\d+\.\d+\S* \((bun|deno) \d/);
    const json = jsonObject((await proa(["version", "--json"])).stdout);
    expect(Object.keys(json)).toEqual(["version", "runtime", "runtime_version", "platform"]);
  });

  test("a missing subcommand lists the subcommands on stderr and exits with 2", async () => {
    const { status, stdout, stderr } = await proa(["kv"]);
    expect([status, stdout]).toEqual([2, ""]);
    expect(stderr).toContain("  ls ");
    expect(stderr.endsWith("proa: error: Cannot run proa kv: a verb is missing\nhint: see proa help kv\n")).toBe(true);
  });

  test("a value that contains an output option does not change the format of an error", async () => {
    for (const args of [["a --json b"], ["a -o json"], ["a", "--user", "--json"]]) {
      const { stderr } = await proa(["kv", "gte", ...args]);
      expect([args, stderr.split(":", 2)]).toEqual([args, ["proa", " error"]]);
    }
    expect(jsonError((await proa(["kv", "gte", "a -o table", "-qo", "json"])).stderr)["code"]).toBe("USAGE");
  });

  test("a usage error prints one line and a hint, or one JSON object", async () => {
    const { status, stdout, stderr } = await proa(["kv", "gte", "a"]);
    expect([status, stdout]).toEqual([2, ""]);
    expect(stderr).toBe(
      "proa: error: Cannot read the command line: unknown command 'gte'\nhint: did you mean get? See proa help kv\n",
    );
    for (const args of [
      ["kv", "gte", "--json"],
      ["kv", "-ojson"],
      ["-o", "jsonl", "kv", "gte"],
    ]) {
      const error = jsonError((await proa(args)).stderr);
      expect([error["code"], error["exit"]]).toEqual(["USAGE", 2]);
    }
    const fromEnvironment = await proa(["kv"], { env: { PROA_OUTPUT: "json" } });
    expect(jsonError(fromEnvironment.stderr)["exit"]).toBe(2);
  });

  test("conflicting or invalid arguments are rejected before any request is sent", async () => {
    for (const args of [
      ["kv", "put", "a", "b", "--if-absent", "--if-rev", "1"],
      ["kv", "put", "", "b"],
      ["kv", "put", "zz", "b", "--key-encoding", "hex"],
      ["kv", "put", "a", "@/nonexistent/file"],
      ["kv", "del"],
      ["kv", "del", "a", "--prefix", "b"],
      ["kv", "del", "--prefix", "b", "--if-rev", "1"],
      ["kv", "ls", "a", "--start", "b"],
      ["kv", "ls", "--values", "--keys-only"],
      ["cluster", "status", "--watch", "--check"],
    ]) {
      const { status, stderr } = await proa([...args, "-e", await desertedEndpoint()]);
      expect([args, status, stderr.split("\n")[0]?.startsWith("proa: error: Cannot ")]).toEqual([args, 2, true]);
    }
  });
});

describe("kv", () => {
  test("get writes exactly the bytes of the value", async () => {
    const value = "no newline, a zero \0 and a long tail ".repeat(40_000); // far more than a pipe holds
    await withServers([foreignNode(() => found(value))], async ({ endpoint }) => {
      const { status, stdout, stderr } = await executable(["kv", "get", "a", "-e", endpoint]);
      expect([status, stdout === value, stderr]).toEqual([0, true, ""]);
    });
  });

  test("get exits with 0 when the reader closes the pipe", async () => {
    await withServers([foreignNode(() => found("x".repeat(1024 * 1024)))], async ({ endpoint }) => {
      const [program, ...before] = proaCommand;
      const child = spawn(program, [...before, "kv", "get", "a", "-e", endpoint], {
        stdio: ["ignore", "pipe", "inherit"],
      });
      child.stdout.once("data", () => child.stdout.destroy());
      const status = await new Promise((resolve) => child.on("close", resolve));
      expect(status).toBe(0);
    });
  });

  test("get reports the revisions in JSON", () =>
    withStub(answering(found(Uint8Array.of(0xff))), async (run) => {
      const { stdout } = await run("--json kv get a");
      expect(stdout).toBe(
        '{"key":"a","value_b64":"/w==","create_revision":2,"mod_revision":3,"version":4,"lease":0,"revision":42}\n',
      );
    }));

  test("get of a missing key exits with 5", async () => {
    const missing = refusal(404, { code: "NOT_FOUND", exit: 5, message: "Cannot get: there is no such key" });
    await withStub(answering(missing), async (run, { endpoint }) => {
      const { status, stdout, stderr } = await run("kv get a");
      expect([status, stdout]).toEqual([5, ""]);
      expect(stderr).toBe(
        `proa: error: Cannot get a: there is no such key\nhint: list the keys: proa kv ls --endpoints ${endpoint}\n`,
      );
    });
  });

  test("put reads its value from an argument, stdin or a file", async () => {
    const values: string[] = [];
    const node = readyNode(({ body }) => {
      values.push(new TextDecoder().decode(body));
      return ok({ revision: 42, mod_revision: 42 });
    });
    await withStub(node, async (run, { endpoint }) => {
      await inTempDirectory(async (directory) => {
        const file = join(directory, "value");
        writeFileSync(file, "from a file\n");
        const line = await run("kv put a 'from the line'");
        expect([line.status, line.stdout, line.stderr]).toEqual([0, "ok rev=42\n", ""]);
        const json = await run("kv put a - --json", { stdin: "from stdin\n" });
        expect(json.stdout).toBe('{"revision":42,"mod_revision":42}\n');
        const quiet = await proa(["kv", "put", "a", `@${file}`, "-q", "-e", endpoint]);
        expect([quiet.status, quiet.stdout]).toEqual([0, ""]);
        await proa(["-e", endpoint, "kv", "put", "--", "-a", "-5"]);
      });
    });
    expect(values).toEqual(["from the line", "from stdin\n", "from a file\n", "-5"]);
  });

  test("put rejects an oversized value without sending it", () =>
    withStub(answering(ok({})), async (run, { requests }) => {
      const { status, stderr } = await run("kv put a -", { stdin: "x".repeat(1024 * 1024 + 1) });
      expect([status, stderr.split("\n")[0]]).toEqual([
        2,
        "proa: error: Cannot put: the value has more than 1048576 bytes",
      ]);
      expect(requests).toEqual([]);
    }));

  test("put with a failed precondition exits with 6 and reports the revision", async () => {
    const failed = refusal(412, {
      code: "PRECONDITION_FAILED",
      exit: 6,
      message: "Cannot put: it exists",
      revision: 7,
    });
    await withStub(answering(failed), async (run) => {
      const { status, stderr } = await run("kv put a b --if-absent --json");
      expect([status, jsonError(stderr)["revision"]]).toEqual([6, 7]);
    });
  });

  test("put is retried with the same request id when the response is lost, and exits with 4", () =>
    withStub(answering("cut"), async (run, { requests }) => {
      const { status, stdout, stderr } = await run("kv put a b --json --timeout 1s");
      const error = jsonError(stderr);
      expect([status, stdout, error["code"], error["applied"]]).toEqual([4, "", "OUTCOME_UNKNOWN", "unknown"]);
      expect(typeof error["request_id"]).toBe("string");
      expect(new Set(requests)).toEqual(new Set(["GET /readyz", "PUT /v1/kv?key=a"]));
    }));

  test("del of a missing key exits with 5, or with 0 under --ignore-missing", () =>
    withStub(answering(ok({ revision: 9, deleted: 0 })), async (run) => {
      expect((await run("kv del a")).status).toBe(5);
      const ignored = await run("kv del a --ignore-missing");
      expect([ignored.status, ignored.stdout]).toEqual([0, "ok rev=9 deleted=0\n"]);
    }));

  test("del reports how many keys of a range it deleted", () =>
    withStub(answering(ok({ revision: 9, deleted: 1, kvs: [], more: false })), async (run, { requests }) => {
      expect((await run("kv del a")).stdout).toBe("ok rev=9\n");
      expect((await run("kv del --prefix a --allow-unseparated-prefix")).stdout).toBe("ok rev=9 deleted=1\n");
      expect(requests.filter((request) => request.startsWith("DELETE"))).toEqual([
        "DELETE /v1/kv?key=a",
        "DELETE /v1/kv?start=a&end=b",
      ]);
    }));

  describe("ls", () => {
    const pages: Readonly<Record<string, unknown>> = {
      "": {
        revision: 5,
        kvs: [
          { key: "a", value: "1\n" },
          { key_b64: "/w==", value: "2" },
        ],
        more: true,
        next: "%FF%00",
      },
      "%FF%00": { revision: 6, kvs: [{ key: "b", value_b64: "/w==" }], more: false },
    };
    const lister = ({ path }: Received): Reaction => ok(pages[/start=([^&]*)/.exec(path)?.[1] ?? "?"]);

    test("prints one key per line across all pages, and stays within its range on every page", () =>
      withStub(foreignNode(lister), async (run, { requests }) => {
        const { status, stdout, stderr } = await run("kv ls");
        expect([status, stdout, stderr]).toEqual([0, "a\n\\xff\nb\n", ""]);
        expect(requests).toEqual([
          "GET /v1/kv?start=&consistency=linearizable&limit=4000&keys_only=true",
          "GET /v1/kv?start=%FF%00&consistency=linearizable&limit=4000&keys_only=true&revision=5", // as the first page saw it
        ]);
        expect((await run("kv ls --end z")).stdout).toBe(stdout);
        expect(requests.slice(2).map((request) => request.includes("&end=z&"))).toEqual([true, true]);
      }));

    test("prints values, JSON and JSON lines", () =>
      withStub(foreignNode(lister), async (run) => {
        expect((await run("kv ls --values")).stdout).toBe("a\t1\\x0a\n\\xff\t2\nb\t\\xff\n");
        expect(jsonObject((await run("kv ls --json")).stdout)).toEqual({
          revision: 5,
          kvs: [
            { key: "a", value: "1\n" },
            { key_b64: "/w==", value: "2" },
            { key: "b", value_b64: "/w==" },
          ],
          more: false,
        });
        expect((await run("kv ls -o jsonl")).stdout).toBe(
          '{"key":"a","value":"1\\n"}\n{"key_b64":"/w==","value":"2"}\n{"key":"b","value_b64":"/w=="}\n',
        );
      }));

    test("stops at the limit and explains how to continue", () =>
      withStub(foreignNode(lister), async (run, { requests }) => {
        const { status, stdout, stderr } = await run("kv ls --limit 2");
        expect([status, stdout]).toEqual([0, "a\n\\xff\n"]);
        expect(stderr).toBe("more keys follow: continue with --start '%FF%00' --key-encoding percent\n");
        expect((await run("kv ls --start %FF%00 --key-encoding percent")).stdout).toBe("b\n");
        expect(requests[0]).toBe("GET /v1/kv?start=&consistency=linearizable&limit=2&keys_only=true");
        const json = jsonObject((await run("kv ls --limit 2 --json")).stdout);
        expect([json["more"], json["next"]]).toEqual([true, "%FF%00"]);
      }));
  });
});

describe("endpoints", () => {
  test("default to the running demo", async () => {
    await withServers([foreignNode(() => found("from the demo"))], async ({ endpoint }) => {
      await inTempDirectory(async (state) => {
        mkdirSync(join(state, "proa", "demo"), { recursive: true });
        writeFileSync(join(state, "proa", "demo", "endpoints"), `${endpoint}\n`);
        expect((await proa(["kv", "get", "a"], { env: { XDG_STATE_HOME: state } })).stdout).toBe("from the demo");
      });
    });
  });

  test("that refuse connections cause exit 3, with a list of the attempts", async () => {
    const [one, two] = [await desertedEndpoint(), await desertedEndpoint()];
    const { status, stdout, stderr } = await proa(["kv", "get", "a", "-e", `${one},${two}`]);
    expect([status, stdout]).toEqual([3, ""]);
    expect(stderr).toBe(
      `proa: error: Cannot get a: no endpoint responds (${one}: connection refused; ${two}: connection refused)\n` +
        "hint: check the address, or start the node on its host with: proa node start --existing\n",
    );
  });

  test("are contacted without a proxy, and --verbose logs each request", async () => {
    await withServers([foreignNode(() => found("v"))], async ({ endpoint }) => {
      const proxy = `http://${await desertedEndpoint()}`;
      const env = { HTTP_PROXY: proxy, http_proxy: proxy, ALL_PROXY: proxy, all_proxy: proxy };
      const { status, stdout, stderr } = await executable(["kv", "get", "a", "-v", "-e", endpoint], { env });
      expect([status, stdout]).toEqual([0, "v"]);
      expect(stderr).toMatch(
        /^proa: 127\.0\.0\.1:\d+ GET \/v1\/kv\?key=a&consistency=linearizable: 200, \d+\.\d ms\n$/,
      );
    });
  });
});

describe("leader, cluster and wait", () => {
  /** A cluster of three, seen through one server that answers for the leader; the other two are gone. */
  const status = async (): Promise<Reaction> => {
    const [one, two] = [await desertedEndpoint(), await desertedEndpoint()];
    const known = servers.map(({ id }) => ({ id, service: [one, two, "127.0.0.1:1"][id - 1] ?? "" }));
    const peers = [peer(1, { active: false, lag: 9 }), peer(2, { active: false, lag: 9 })];
    return ok(report({ id: 3, role: "leader", term: 8, leader: 3 }, { servers: known, peers }));
  };

  test("leader transfer prints nodes, terms and duration", async () => {
    const done = ok({ from: 1, to: 3, term_before: 7, term: 8, elapsed_ms: 41 });
    const bodies: string[] = [];
    const node = readyNode(({ body }) => {
      bodies.push(new TextDecoder().decode(body));
      return done;
    });
    await withStub(node, async (run, { requests }) => {
      expect((await run("leader transfer --to 3")).stdout).toBe("leader 1 → 3, term 7 → 8, 41 ms\n");
      const json = await run("leader transfer --json");
      expect(jsonObject(json.stdout)).toEqual({ from: 1, to: 3, term_before: 7, term: 8, elapsed_ms: 41 });
      expect(bodies).toEqual(['{"to":3}', "{}"]);
      expect(requests[1]).toBe("POST /v1/leader/transfer");
    });
  });

  test("leader show prints the leader that any node reports", async () => {
    const knows = ok(
      report({ id: 1, role: "follower", term: 8, leader: 3 }, { servers: [{ id: 3, service: "127.0.0.1:5003" }] }),
    );
    await withStub(answering(knows), async (run) => {
      expect((await run("leader show")).stdout).toBe("leader 3   term 8   127.0.0.1:5003\n");
      expect(jsonObject((await run("leader show --json")).stdout)).toEqual({
        leader: 3,
        term: 8,
        service: "127.0.0.1:5003",
      });
    });
    const knowsNot = ok(report({ id: 1, role: "candidate", term: 8, leader: null }, { servers: [] }));
    await withServers([foreignNode(() => knowsNot)], async ({ endpoint }) => {
      const { status, stderr } = await polling(["leader", "show", "-e", endpoint, "--timeout", "500ms"]);
      expect([status, stderr.split("\n")[0]?.endsWith(" (node 1: candidate in term 8)")]).toEqual([3, true]);
    });
    let looks = 0;
    await withStub(
      foreignNode(() => (++looks < 3 ? knowsNot : knows)),
      async (run) => {
        expect((await run("leader show")).stdout).toBe("leader 3   term 8   127.0.0.1:5003\n");
      },
    );
  });

  test("cluster status shows every node, and --check exits with 7 unless it is healthy", async () => {
    const reaction = await status();
    await withStub(answering(reaction), async (run) => {
      const shown = await run("cluster status");
      expect([shown.status, shown.stderr]).toEqual([0, ""]);
      expect(shown.stdout.split("\n")[0]).toBe("CLUSTER demo   term 8   leader 3   quorum 2/3   no quorum");
      const checked = await run("cluster status --check --json");
      expect([checked.status, jsonObject(checked.stdout)["health"], jsonError(checked.stderr)["code"]]).toEqual([
        7,
        "no_quorum",
        "CHECK_FAILED",
      ]);
    });
    const nobody = await desertedEndpoint();
    expect((await proa(["cluster", "status", "-e", nobody])).status).toBe(3);
    expect((await proa(["cluster", "status", "--check", "-e", nobody])).status).toBe(7);
  });

  for (const [signal, exit] of [
    ["SIGINT", 130],
    ["SIGTERM", 143],
  ] as const) {
    test(`cluster status --watch runs until ${signal} and exits with ${exit}`, async () => {
      const reaction = await status();
      await withServers([foreignNode(() => reaction)], async ({ endpoint }) => {
        const [program, ...before] = proaCommand;
        const args = [...before, "cluster", "status", "--watch", "20ms", "-o", "jsonl", "-e", endpoint];
        const child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"] });
        let lines = 0;
        let asked = false;
        child.stdout.on("data", (chunk: Uint8Array) => {
          lines += chunk.filter((byte) => byte === 10).length;
          if (lines < 3 || asked || child.pid === undefined) return;
          asked = process.kill(child.pid, signal); // Deno forgets the exit status of a child that it kills itself
        });
        expect(await new Promise((resolve) => child.on("close", resolve))).toBe(exit);
      });
    });
  }

  test("wait leader returns once a majority agrees", async () => {
    let asked = 0;
    const views = [
      report({ id: 1, role: "candidate", term: 7, leader: null }),
      report({ id: 1, role: "leader", term: 8, leader: 1 }),
    ];
    const node = foreignNode(() =>
      ok({ ...views[Math.min(asked++, 1)], members: { voters: [1], outgoing: [], learners: [] }, servers: [] }),
    );
    await withStub(node, async (run) => {
      const { status, stdout } = await run("wait leader");
      expect([status, stdout]).toEqual([0, "leader 1, term 8\n"]);
      expect(asked).toBe(2);
    });
  });

  test("wait leader and wait members need only one reachable node", async () => {
    const service = await desertedEndpoint();
    const servers = [1, 2, 3].map((id) => ({ id, replicate: service, service }));
    const views = [1, 2, 3].map((id) => ({
      ...report({ id, role: id === 2 ? "leader" : "follower", term: 8, leader: 2 }),
      servers,
    }));
    const nodes = views.map((status) => ({ status, age_ms: 0 }));
    await withStub(answering(ok({ ...views[0], nodes })), async (run) => {
      expect((await run("wait members 1,2,3")).stdout).toBe("voters 1,2,3\n");
      expect((await run("wait leader")).stdout).toBe("leader 2, term 8\n");
    });
  });

  test("wait exits with 124 on timeout", async () => {
    const reaction = await status();
    const unready: Reaction = {
      status: 503,
      headers: nodeHeaders,
      body: JSON.stringify({ ok: false, reasons: ["no leader is known"] }),
    };
    await withServers([foreignNode(() => reaction), foreignNode(() => unready)], async (alone, node) => {
      const forLeader = await proa(["wait", "leader", "--timeout", "200ms", "-e", alone.endpoint]);
      expect([forLeader.status, forLeader.stdout]).toEqual([124, ""]);
      const forReady = await polling(["wait", "ready", "--timeout", "2s", "--json", "-e", node.endpoint]);
      expect(forReady.status).toBe(124);
      expect(jsonError(forReady.stderr)["tried"]).toEqual([`${node.endpoint}: no leader is known`]);
    });
  });

  test("wait ready names the node that is ready", async () => {
    const nobody = await desertedEndpoint();
    await withServers([foreignNode(() => ok({ ok: true }))], async ({ endpoint }) => {
      expect((await proa(["wait", "ready", "-e", `${nobody},${endpoint}`])).stdout).toBe(`ready ${endpoint}\n`);
    });
  });
});
