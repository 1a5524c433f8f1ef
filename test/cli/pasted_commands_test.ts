/** A printed command acts on the cluster and the space that printed it, or fails, in whatever shell it is pasted. */
import { expect, test } from "bun:test";
import { ServerResponse } from "../../src/net/http/response.ts";
import { type SingleNodeOptions, withSingleNode } from "../cluster/single_node.ts";
import { serve } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { commandsWith } from "./in_process.ts";
import { withConnection } from "../../cli/client/suggested_commands.ts";
import { hintText } from "../../src/lib/errors.ts";

const otherId = { clusterId: "f".repeat(32) };

/** Two clusters with equal revisions. `proa` runs in one shell, and `printer` in a shell with other contexts. */
function withTwoClusters(options: SingleNodeOptions, body: (scene) => Promise<void>): Promise<void> {
  return inTempDirectory((home) =>
    withSingleNode((own) =>
      withSingleNode(options, async (other) => {
        const shellOf = (name: string) => commandsWith({ env: { HOME: `${home}/${name}`, PROA_TIMEOUT: "30s" } });
        const [proa, printer] = [shellOf("paster"), shellOf("printer")];
        const targets = [own, other].flatMap(({ endpoint }) =>
          ["default", "prod"].map((space) => `-e ${endpoint} --space ${space}`),
        );
        for (const { endpoint } of [own, other]) await printer(`proa space create prod -e ${endpoint}`);
        for (const target of targets) await printer(`proa kv put app/v 1 ${target}`);
        for (const target of targets.slice(1)) await printer(`proa kv put app/v 2 ${target}`);
        const undoOf = async (line: string): Promise<string> =>
          JSON.parse(
            await printer(line.replace("APPLY", "kv apply - --prefix app/ --no-fail-on-hotfix --json"), "v: 2\n"),
          ).undo;
        const values = async (): Promise<string> => {
          const texts = await Promise.all(targets.map((target) => printer(`proa kv get app/v ${target}`)));
          return texts.map((text) => text.trim()).join(" ");
        };
        await body({ own, other, proa, printer, undoOf, values });
      }),
    ),
  );
}

function connectionOf(endpoint: string, fields: object = {}): string {
  return `PROA_CONNECTION='${JSON.stringify({ format: "proa-connection", version: 1, endpoints: [endpoint], ...fields })}'`;
}

const waysToChoose = {
  PROA_ENDPOINTS: (endpoint: string) => `PROA_ENDPOINTS=${endpoint} proa APPLY`,
  PROA_CONNECTION: (endpoint: string) => `${connectionOf(endpoint)} proa APPLY`,
  "the current context": () => "proa APPLY",
};

for (const [way, lineFor] of Object.entries(waysToChoose))
  test(`an undo that was printed under ${way} changes no other cluster and no other space`, () =>
    withTwoClusters(otherId, async ({ own, other, proa, printer, undoOf, values }) => {
      await printer(`proa context add main --use -e ${own.endpoint}`);
      const undo = await undoOf(lineFor(own.endpoint));
      await proa(`proa context add main --use -e ${other.endpoint}`);
      for (const variable of ["", `PROA_ENDPOINTS=${other.endpoint}`, connectionOf(other.endpoint)])
        expect(await proa(`${variable} ${undo}`)).toMatch(/is for the cluster 012345-\w+, but .*exit 9$/s);
      expect(await values()).toBe("2 2 2 2");
      expect(await proa(`${connectionOf(own.endpoint, { space: "prod" })} ${undo}`)).toStartWith("restored 1 key");
      expect(await values()).toBe("1 2 2 2");
    }));

test("clusters that derive the same id from their addresses are told apart", () =>
  withTwoClusters({ directoryNumber: 2 }, async ({ own, other, proa, printer, undoOf, values }) => {
    const undo = await undoOf(`PROA_ENDPOINTS=${own.endpoint} proa APPLY`);
    const history = await printer(`PROA_ENDPOINTS=${own.endpoint} proa kv history --prefix app/ --limit 1 --json`);
    expect(JSON.parse(history).revisions[0].undo).toBe(undo);
    expect(await proa(`PROA_ENDPOINTS=${other.endpoint} ${undo}`)).toEndWith("exit 9");
    expect(await values()).toBe("2 2 2 2");
  }));

test("a pasted command uses the one saved context of its cluster", () =>
  withTwoClusters(otherId, async ({ own, other, proa, undoOf, values }) => {
    const undo = await undoOf(`${connectionOf(own.endpoint)} proa APPLY`);
    await proa(`proa context add other --use -e ${other.endpoint}`);
    for (const name of ["a", "b"]) await proa(`proa context add ${name} -e ${own.endpoint}`);
    expect(await proa(undo)).toEndWith("hint: add one of --context a, --context b\nexit 2");
    await proa("proa context rm b");
    await proa(`proa context add prod -e ${own.endpoint} --space prod`);
    expect(await proa(`PROA_SPACE=prod ${undo}`)).toContain("using the context a,");
    expect(await values()).toBe("1 2 2 2");
  }));

test("a hint names the cluster although the command has failed before its first request", () =>
  withTwoClusters(otherId, async ({ own, other, proa, printer }) => {
    const hintAt = async (endpoint: string) =>
      /proa kv put .*/.exec(await printer(`${connectionOf(endpoint)} proa kv put app/v @missing`))[0];
    expect(await proa(`PROA_ENDPOINTS=${other.endpoint} ${await hintAt(own.endpoint)}`, "3")).toEndWith("exit 9");
    const closed = await closedEndpoint();
    expect(await hintAt(closed)).toContain(`--endpoints ${closed}`);
  }));

test("a suggested read names the space, and the cluster only if the user has named it", () =>
  withTwoClusters(otherId, async ({ own, other, proa, printer }) => {
    await printer(`proa kv put app/own 1 -e ${own.endpoint} --space prod`);
    const hintOf = async (flags: string): Promise<string> => {
      const get = `${connectionOf(own.endpoint, { space: "prod" })} proa kv get app/none --json ${flags}`;
      return JSON.parse((await printer(get)).replace(/exit 5$/, "")).error.hint.replace("list the keys: ", "");
    };
    expect(await hintOf("")).toBe("proa kv ls app/ --space prod");
    const list = await hintOf("--cluster-id 012345");
    expect(await proa(`PROA_ENDPOINTS=${own.endpoint} ${list}`)).toBe("app/own\napp/v\n");
    expect(await proa(`PROA_ENDPOINTS=${other.endpoint} ${list}`)).toEndWith("exit 9");
  }));

test("of a read and a write in one hint, only the write names the cluster", () =>
  withTwoClusters(otherId, async ({ own, proa }) => {
    expect(await proa(`PROA_ENDPOINTS=${own.endpoint} proa kv get k --space none`)).toMatch(
      /hint: proa space ls, or: proa space create none --cluster-id 012345-\w{6}\n/,
    );
  }));

test("the endpoints of a pasted command do not receive the credentials of another cluster", () =>
  withSingleNode(otherId, async (other) => {
    const received = new Set<string | null>();
    const headers = { "x-proa-node": "1", "x-proa-cluster": "a".repeat(32) };
    const server = await serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch(request) {
        received.add(request.headers.get("authorization"));
        return Promise.resolve(new ServerResponse("{}", { headers }));
      },
    });
    try {
      const proa = commandsWith({ env: { PROA_TIMEOUT: "30s" } });
      const endpoint = `127.0.0.1:${server.port}`;
      const line = `proa lease revoke 1 --endpoints ${endpoint} --cluster-id`;
      await proa(`PROA_ENDPOINTS=${other.endpoint} PROA_TOKEN=secret ${line} aaaaaa`);
      await proa(`${connectionOf(other.endpoint, { user: "ada", password: "secret" })} ${line} aaaaaa`);
      expect(await proa(`${line} bbbbbb`)).toEndWith("exit 9");
      // The same holds if a saved context leads to the cluster.
      await inTempDirectory(async (HOME) => {
        await proa(`HOME=${HOME} proa context add other --use -e ${other.endpoint}`);
        await proa(`HOME=${HOME} proa context add own -e ${endpoint}`);
        for (const variables of ["PROA_TOKEN=secret", "PROA_USER=ada PROA_PASSWORD=secret"])
          expect(await proa(`HOME=${HOME} ${variables} proa lease revoke 1 --cluster-id aaaaaa`)).toContain(
            "context own",
          );
      });
      expect([...received]).toEqual([null]);
      await proa(`PROA_ENDPOINTS=${endpoint} PROA_TOKEN=own ${line} aaaaaa`);
      expect([...received]).toEqual([null, "Bearer own"]);
    } finally {
      await server.stop();
    }
  }));

test("the doctor's fixes name the cluster, also in JSON", () =>
  withSingleNode(async ({ endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    const fix = /proa cluster set backup_to=DIRECTORY --space default --cluster-id 012345-\w{6}/;
    for (const line of ["proa doctor", "proa doctor --json"]) expect(await proa(line)).toMatch(fix);
  }));

test("a suggested backup stays one of the whole cluster", () => {
  const flags = [
    ["--space", "team"],
    ["--cluster-id", "aaaaaa"],
  ];
  const command = withConnection({ command: ["proa", "backup", "save", "FILE"] }, { connection: flags, target: flags });
  expect(hintText(command)).toBe("proa backup save FILE --cluster-id aaaaaa");
});

test("a command that connects to no cluster rejects --cluster-id", async () => {
  expect(await commandsWith({})("proa version --cluster-id aaaaaa")).toMatch(/connects to no cluster.*exit 2$/s);
});

test("credentials in variables apply to a pasted command, unless the variables lead to another cluster", () =>
  withTwoClusters(otherId, async ({ own, other, proa }) => {
    await proa(`proa user add root -e ${own.endpoint}`, "secret\n");
    await proa(`proa auth enable -e ${own.endpoint}`);
    await proa(`proa context add other --use -e ${other.endpoint}`);
    await proa(`proa context add own -e ${own.endpoint} --user root`);
    const get = "proa kv get app/v --cluster-id 012345";
    const root = "PROA_USER=root PROA_PASSWORD=secret";
    expect(await proa(`${get} -e ${own.endpoint}`)).toEndWith("exit 8");
    expect(await proa(`${root} ${get} -e ${own.endpoint}`)).toBe("1");
    expect(await proa(`PROA_PASSWORD=secret ${get} --context own`)).toBe("1");
    expect(await proa(`${root} PROA_ENDPOINTS=${await closedEndpoint()} ${get} -e ${own.endpoint}`)).toBe("1");
    expect(await proa(`${root} PROA_ENDPOINTS=${other.endpoint} ${get} -e ${own.endpoint}`)).toEndWith("exit 8");
  }));

test("a lineage that the headers lack is read from the status, also behind a proxy that requires credentials", async () => {
  const headers = { "x-proa-node": "1", "x-proa-cluster": "a".repeat(32) };
  const status = JSON.stringify({ cluster_id: "a".repeat(32), lineage: "b".repeat(32) });
  const methods = new Set<string>();
  const server = await serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch({ method, headers: given }) {
      if (given.get("authorization") === null) return Promise.resolve(new ServerResponse("", { status: 401 }));
      methods.add(method);
      return Promise.resolve(new ServerResponse(status, { headers }));
    },
  });
  try {
    const proa = commandsWith({
      env: { PROA_TIMEOUT: "30s", PROA_TOKEN: "own", PROA_ENDPOINTS: `127.0.0.1:${server.port}` },
    });
    expect(await proa("proa role rm r --cluster-id aaaaaa-cccccc")).toEndWith("exit 9");
    expect([...methods]).toEqual(["GET"]);
    await proa("proa role rm r --cluster-id aaaaaa-bbbbbb");
    expect([...methods]).toEqual(["GET", "DELETE"]);
  } finally {
    await server.stop();
  }
});

test("--cluster-id keeps the status of a command that reads or waits during an outage", async () => {
  const proa = commandsWith({ env: { PROA_ENDPOINTS: await closedEndpoint() } });
  for (const line of ["proa cluster status --check", "proa doctor", "proa wait ready --timeout 200ms"]) {
    const statusOf = async (flag: string) => /exit \d+$/.exec(await proa(`${line} ${flag}`))?.[0];
    expect([line, await statusOf("--cluster-id aaaaaa")]).toEqual([line, await statusOf("")]);
  }
});

/** An address of loopback on which nothing listens. */
async function closedEndpoint(): Promise<string> {
  const server = await serve({ hostname: "127.0.0.1", port: 0, fetch: () => Promise.reject(new Error("unused")) });
  await server.stop();
  return `127.0.0.1:${server.port}`;
}

test("with several contexts, a write says where it went, and a read does not", () =>
  withTwoClusters(otherId, async ({ own, other, proa }) => {
    await proa(`proa context add staging --use -e ${own.endpoint} --space prod`);
    expect(await proa("proa kv put k 1")).toMatch(/^ok rev=\d+\n$/);
    await proa(`proa context add live -e ${other.endpoint}`);
    expect(await proa("proa kv put k 1")).toMatch(/^in context staging, space prod\nok rev=\d+\n$/);
    expect(await proa("proa kv incr n --context live")).toBe("in context live, space default\n1\n");
    expect(await proa("proa role add r --context live")).toBe("in context live\nok role r\n");
    expect(await proa(`${connectionOf(other.endpoint)} proa kv put k 1`)).toStartWith(
      `at ${other.endpoint}, space default\n`,
    );
    for (const line of ["kv get k", "kv put k 1 -q", "kv put k 1 --json"])
      expect(await proa(`proa ${line}`)).not.toContain("staging");
  }));
