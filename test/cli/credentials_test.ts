/** The credentials of a context go only to its own cluster, whichever way a command finds other nodes. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { connect } from "../../src/connect.ts";
import { readNodeFile, writeNodeFile } from "../../src/host/node_file.ts";
import { type NodeHandle, startNode } from "../../src/mod.ts";
import { readIdentity } from "../../src/storage/mod.ts";
import { desertedEndpoint, foreignNode, type Reaction, refusal, withServers } from "../client/foreign_server.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { commandsWith } from "./in_process.ts";
import { proa as executable, proaCommand } from "./proa.ts";
import { spawn } from "../helpers/child_process.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";

const basic = (user: string): string => `Basic ${btoa(user)}`;

interface Site {
  readonly HOME: string;
  readonly run: ReturnType<typeof commandsWith>;
  /** A stub that serves the node in `data` and its only peer. */
  readonly local: string;
  /** A stub that the data directory does not list. */
  readonly remote: string;
  /** The node in `data`. */
  readonly node: NodeHandle;
  /** Gives `remote` the cluster id of `data`, and by default its lineage too. */
  joinRemote(lineage?: string): void;
  /** The distinct `Authorization` headers that `local` has received since the last call. */
  received(): readonly (string | undefined)[];
}

async function withSite(body: (site: Site) => Promise<void>, { hasLineage = false } = {}): Promise<void> {
  const headers: (string | undefined)[] = [];
  let [localCluster, remoteCluster] = ["", "other"];
  let localLineage = "";
  let remoteLineage = "";
  const denial = (cluster: string, lineage: string): Reaction =>
    refusal(401, { code: "UNAUTHORIZED", exit: 8 }, { "X-Proa-Cluster": cluster, "X-Proa-Lineage": lineage });
  const stubs = [
    foreignNode((request) => {
      headers.push(request.headers.authorization);
      return denial(localCluster, localLineage);
    }),
    foreignNode(() => denial(remoteCluster, remoteLineage)),
  ];
  await withServers(stubs, ({ endpoint: local }, { endpoint: remote }) =>
    inTempDirectory(async (HOME) => {
      const data = join(HOME, "data");
      const [first, second, third] = [await desertedEndpoint(), await desertedEndpoint(), await desertedEndpoint()];
      // Without its second voter, a cluster commits nothing, and so has no lineage.
      const servers = `1,${first},${second}${hasLineage ? "" : `;2,${third},${local}`}`;
      await using node = await startNode({ data, id: 1, servers });
      if (hasLineage) {
        using client = connect({ endpoints: [second], timeoutMs: 30_000 });
        await client.put("k", "v");
        await client.admin.addLearner({ id: 2, replicate: third, service: local });
        localLineage = (await client.admin.status()).lineage;
      }
      writeNodeFile(data, { ...readNodeFile(data), localService: local });
      localCluster = readIdentity(data).clusterId;
      await body({
        HOME,
        node,
        local,
        remote,
        run: commandsWith({ cwd: HOME, env: { HOME } }),
        joinRemote(lineage = localLineage) {
          remoteCluster = localCluster;
          remoteLineage = lineage;
        },
        received: () => [...new Set(headers.splice(0).filter((header) => header !== undefined))],
      });
    }),
  );
}

const dataLines = ["node status --data data", "node repair --data data --yes"];

test("a command that finds its nodes in a data directory sends them no credentials of another cluster", () =>
  withSite(async ({ run, remote, received }) => {
    await run(`PROA_PASSWORD=secret proa context add password -e ${remote} --user ada`);
    await run(`PROA_TOKEN=secret proa context add token -e ${remote}`);
    const file = { format: "proa-connection", version: 1, endpoints: [remote], user: "ada", password: "secret" };
    for (const start of [
      "proa",
      "proa --user ada",
      "proa --context password",
      "PROA_CONTEXT=token proa",
      `PROA_CONNECTION=${btoa(JSON.stringify(file))} proa`,
      `PROA_CONTEXT=password PROA_ENDPOINTS=${remote} PROA_USER=ada:secret proa`, // as in proa shell
    ])
      for (const line of dataLines) {
        await run(`${start} ${line}`);
        expect([start, line, received()]).toEqual([start, line, []]);
      }
  }));

test("the nodes of a data directory get no credentials of a context whose endpoints are down", () =>
  withSite(async ({ run, received }) => {
    await run(`PROA_PASSWORD=secret proa context add down -e ${await desertedEndpoint()} --user ada`);
    expect(await run("proa context ls")).toContain("ada");
    for (const line of dataLines) {
      await run(`proa ${line}`);
      expect([line, received()]).toEqual([line, []]);
    }
  }));

test("the nodes of a data directory get the credentials of flags, of variables, and of their own context", () =>
  withSite(async ({ run, local, remote, received, joinRemote }) => {
    const expectSent = async (start: string, header: string): Promise<void> => {
      for (const line of dataLines) {
        await run(`${start} ${line}`);
        expect([start, line, received()]).toEqual([start, line, [header]]);
      }
    };
    await run(`PROA_PASSWORD=secret proa context add remote -e ${remote} --user ada`);
    await run(`PROA_PASSWORD=own proa context add local -e ${local.replace("127.0.0.1", "localhost")} --user eve`);
    await expectSent("proa --user bob:typed", basic("bob:typed"));
    await expectSent("PROA_TOKEN=given proa", "Bearer given");
    await expectSent("PROA_CONTEXT=local proa", basic("eve:own"));
    joinRemote();
    await expectSent("proa", basic("ada:secret"));
  }));

test("a cluster with the same id and another lineage gets no credentials of a context", () =>
  withSite(
    async ({ HOME, run, node, local, remote, received, joinRemote }) => {
      await run(`PROA_PASSWORD=secret proa context add remote -e ${remote} --user ada`);
      const receivedFrom = async (command: () => Promise<unknown>) => {
        joinRemote("f".repeat(32));
        await command();
        const ofTwin = received();
        joinRemote();
        await command();
        return [ofTwin, received()];
      };
      const expected = [[], [basic("ada:secret")]];
      const shell = () => executable(["shell"], { env: { HOME }, stdin: `get a -e ${local}\n` });
      expect(await receivedFrom(shell)).toEqual(expected);
      expect(await receivedFrom(() => run("proa node status --data data"))).toEqual(expected);
      await node.stop();
      expect(await receivedFrom(() => run("proa node repair --data data --yes"))).toEqual(expected);
    },
    { hasLineage: true },
  ));

test("a repair uses a context that names only the stopped node", () =>
  withSite(async ({ run, node, received }) => {
    await run(`PROA_PASSWORD=own proa context add own -e ${node.service} --user eve`);
    await node.stop();
    await run("proa node repair --data data --yes");
    expect(received()).toEqual([basic("eve:own")]);
  }));

test("a shell does not send the password of the current context to the endpoints of a line", () =>
  withSite(async ({ HOME, run, local, remote, received }) => {
    await run(`PROA_PASSWORD=secret proa context add remote -e ${remote} --user ada`);
    await executable(["shell"], { env: { HOME }, stdin: `get a -e ${local}\n` });
    expect(received()).toEqual([]);
    await executable(["shell", "--user", "bob:typed"], { env: { HOME }, stdin: `get a --endpoints=${local}\n` });
    expect(received()).toEqual([basic("bob:typed")]);
  }));

test("a shell does not send the password of its context to a list with one endpoint of another cluster", () =>
  withSite(async ({ HOME, run, local, remote, received }) => {
    await run(`PROA_PASSWORD=secret proa context add remote -e ${remote} --user ada`);
    const stdin = `get a -e ${local},${remote}\n`;
    await executable(["shell"], { env: { HOME }, stdin });
    expect(received()).toEqual([]);
    await executable(["shell", "--user", "bob:typed"], { env: { HOME }, stdin });
    expect(received()).toEqual([basic("bob:typed")]);
  }));

const noTerminal = missing(["script"]);

test.skipIf(noTerminal !== null)(`a shell asks again for the password of another cluster${leftOut(noTerminal)}`, () =>
  withSite(async ({ HOME, run, local, remote, received }) => {
    await run(`proa context add remote -e ${remote}`);
    const shell = spawn("script", ["-qec", `${proaCommand.join(" ")} shell --user ada`, "/dev/null"], {
      env: { HOME },
    });
    let output = "";
    shell.stdout.on("data", (text) => (output += text));
    const answer = async (prompt: string, line: string): Promise<void> => {
      await until(prompt, () => output.includes(prompt));
      output = "";
      shell.stdin.write(`${line}\r`);
    };
    try {
      await answer("password of ada", "first");
      await answer("proa>", `get a -e ${local}`);
      await answer("password of ada", "second");
      await until("the command has failed", () => output.includes("error"));
      expect(received()).toEqual([basic("ada:second")]);
    } finally {
      shell.kill("SIGKILL");
    }
  }),
);
