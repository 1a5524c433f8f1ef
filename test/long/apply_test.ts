/** Two users apply different files in turn, through followers and while leaders are killed. Readers see only whole files. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { connect } from "../../src/connect.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import { spawn } from "../helpers/child_process.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until, untilDone } from "../helpers/until.ts";

const applyCount = runsAllSetups ? 200 : 4;
const appliesPerKill = runsAllSetups ? 10 : 4;
const keyCount = 1000;
const reason = missing(["etcdctl"]);

/** The file of an apply has its number in every value. The two users share half of their keys. */
function fileOf(number: number): Map<string, string> {
  const first = (number % 2) * (keyCount / 2);
  return new Map(Array.from({ length: keyCount }, (_, at) => [`k${1000 + first + at}`, `${number}`]));
}

/** The number of the file that has this state; -1 if there is none. */
function numberOf(state: ReadonlyMap<string, string>): number {
  const number = Number(state.values().next().value);
  return state.size === keyCount && [...fileOf(number)].every(([key, value]) => state.get(key) === value) ? number : -1;
}

test.skipIf(reason !== null)(`readers never see a state that no file had${leftOut(reason)}`, async () => {
  const etcdPorts = await freePorts(3);
  const cluster = await ProcessCluster.start(3, [], { flagsOf: (id) => ["--etcd-port", `${etcdPorts[id - 1]}`] });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => cluster.stop());
  await withLogs(cluster, async () => {
    const { directory } = cluster;
    await cluster.ok("role", "add", "app");
    await cluster.ok("role", "grant", "app", "readwrite", "app/", "--prefix");
    for (const user of ["root:pw", "ada:pw --role app", "bob:pw --role app"])
      await cluster.proa(["user", "add", ...user.split(" ")]);
    expect((await cluster.proa(["auth", "enable"])).status).toBe(0);
    const { token } = JSON.parse((await cluster.proa("auth token --user root:pw --json".split(" "))).stdout);
    const headers = { authorization: `Bearer ${token}` };
    cluster.fetch = (id, path, init) => fetch(`http://${cluster.endpoint(id)}${path}`, { ...init, headers });
    const env = { PROA_USER: "ada:pw", PROA_ENDPOINTS: cluster.endpoints };

    const apply = async (number: number, leader: number, flags: readonly string[]) => {
      const path = join(directory, `${number}.env`);
      writeFileSync(path, [...fileOf(number)].map(([key, value]) => `${key}=${value}\n`).join(""));
      const followers = cluster.ids.filter((id) => id !== leader).map((id) => cluster.endpoint(id));
      const user = {
        PROA_USER: number % 2 === 0 ? "ada:pw" : "bob:pw",
        PROA_ENDPOINTS: followers.join(),
        PROA_TIMEOUT: "30s",
      };
      return run(proaBinary(), ["kv", "apply", path, "--prefix", "app/", "--json", ...flags], {
        env: user,
      });
    };
    expect(await apply(0, await cluster.leader(), [])).toMatchObject({ status: 0 });

    const seen = { library: [], etcd: [], files: [] };
    const client = cleanup.use(
      connect({ endpoints: cluster.endpoints.split(","), credentials: { user: "ada", password: "pw" } }),
    );
    const follow = async (): Promise<void> => {
      for await (const state of client.prefix("app/").follow()) seen.library.push(numberOf(state));
    };
    follow().catch(() => undefined); // ends with its client
    const start = (command: string, args: readonly string[], variables: object) => {
      const options = { cwd: directory, env: { PATH: process.env["PATH"], ...variables } };
      const child = spawn(command, args, { ...options, stdio: ["ignore", "pipe", "ignore"] });
      cleanup.defer(() => void child.kill());
      return createInterface(child.stdout);
    };
    const endpoints = etcdPorts.map((port) => `127.0.0.1:${port}`).join();
    const mirror = new Map<string, string>();
    let etcdRevision = 1;
    // As in etcd, a watch that requires a leader ends during a long election.
    const watchByEtcd = async (): Promise<void> => {
      while (!cleanup.disposed) {
        const args = `--endpoints ${endpoints} --user ada:pw watch --prefix app/ --rev ${etcdRevision + 1} -w json`;
        for await (const line of start("etcdctl", args.split(" "), {})) {
          const events = JSON.parse(line).Events ?? [];
          for (const { type, kv } of events) {
            if (type === 1) mirror.delete(atob(kv.key).slice(4));
            else mirror.set(atob(kv.key).slice(4), atob(kv.value));
            etcdRevision = kv.mod_revision;
          }
          if (events.length > 0) seen.etcd.push(numberOf(mirror));
        }
      }
    };
    void watchByEtcd();
    const reload = "cd files && echo $(grep '' k*) >> ../reloads";
    start(proaBinary(), ["kv", "watch", "--prefix", "app/", "--write", "files", "--exec", reload], env).resume();
    const readReloads = (): void => {
      const path = join(directory, "reloads");
      const lines = existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : [];
      seen.files = lines.map((line) => numberOf(new Map(line.split(" ").map((pair) => pair.split(":")))));
    };
    const haveSeen = (number: number) =>
      untilDone(
        `all readers have seen file ${number}`,
        () => (readReloads(), Object.values(seen).every((numbers) => numbers.includes(number))),
        { progress: () => JSON.stringify(seen) },
      );
    await haveSeen(0);

    let unknownCount = 0;
    for (let number = 1; number <= applyCount; number++) {
      const leader = await cluster.leader();
      let result;
      if (number % appliesPerKill === 2) {
        // The leader dies with the transaction in its log. Frozen followers make the command give up, with an unknown outcome.
        const freezesFollowers = number % (2 * appliesPerKill) === 2;
        const followers = cluster.ids.filter((id) => id !== leader);
        const { last_index: before } = await cluster.statusOf(leader);
        const applying = apply(number, leader, freezesFollowers ? ["--timeout", "1s"] : []);
        const hasEnded = { value: false };
        void applying.finally(() => (hasEnded.value = true));
        while (!hasEnded.value && (await cluster.statusOf(leader)).last_index === before);
        if (freezesFollowers) for (const id of followers) cluster.pause(id);
        await cluster.kill(leader);
        if (freezesFollowers) await applying;
        for (const id of followers) cluster.resume(id);
        result = await applying;
        cluster.start(leader);
        await until("the node has restarted", () => cluster.status(leader));
        if (result.status === 4) unknownCount++;
        const id = result.status === 4 ? ["--request-id", JSON.parse(result.stderr).error.request_id] : [];
        if (result.status === 3 || result.status === 4) result = await apply(number, leader, id);
      } else result = await apply(number, leader, []);
      expect(result).toMatchObject({ status: 0, stderr: "" });
      expect(JSON.parse(result.stdout)).toMatchObject({ revision: number + 2, added: 500, changed: 500, deleted: 500 });
    }
    await haveSeen(applyCount);
    console.log(
      `${applyCount} applies, ${unknownCount} unknown outcomes; states seen:`,
      Object.values(seen).map((all) => all.length),
    );
    expect(seen.library).toEqual(Array.from({ length: applyCount + 1 }, (_, number) => number));
    expect([...seen.etcd, ...seen.files]).not.toContain(-1);
  });
});
