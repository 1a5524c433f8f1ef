/** A node under a service manager: status notifications, and shutdown while clients write. */
import { join } from "node:path";
import { expect, test } from "bun:test";
import { programOfNode } from "../helpers/binary.ts";
import { NotifySocket } from "../helpers/notify_socket.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";
import { ProcessCluster } from "../cluster/process_cluster.ts";

test.skipIf(process.platform !== "linux")(
  "a node reports ready, alive and stopping, and a leader loses no request on SIGTERM",
  async () => {
    await inTempDirectory(async (directory) => {
      const path = join(directory, "notify");
      const socket = await NotifySocket.open(path);
      const told: string[] = [];
      const reading = setInterval(() => told.push(...socket.received()), 20); // a socket holds ten datagrams
      const hears = (what: string): Promise<void> => until(what, () => Promise.resolve(told.join("\n").includes(what)));
      const programs = { 1: ["env", `NOTIFY_SOCKET=${path}`, "WATCHDOG_USEC=200000", programOfNode(1)] };
      const cluster = await ProcessCluster.start(3, [], { programs });
      try {
        await hears("READY=1");
        await hears("WATCHDOG=1");
        await until("node 1 leads", async () => {
          await cluster.fetch(1, "/v1/leader/transfer", { method: "POST", body: '{"to":1}' });
          return (await cluster.leader()) === 1;
        });
        await hears("STATUS=leads in term");

        const load = { ends: false };
        const clients = Array.from({ length: 20 }, (_, client) => writeUntilGone(cluster.endpoint(1), client, load));
        await until("clients write", async () => ((await cluster.status(1))?.applied_index ?? 0) > 50);
        const logged = new Map(cluster.ids.map((id) => [id, cluster.log(id).length]));
        const exit = cluster.exitOf(1);
        process.kill(await cluster.pidOf(1), "SIGTERM");
        expect(await exit).toBe(143);
        load.ends = true;
        const answers = (await Promise.all(clients)).flat();
        const unsure = answers.filter((answer) => answer !== "200" && answer !== "STOPPING");
        expect([answers.includes("200"), unsure]).toEqual([true, []]);

        await hears("STOPPING=1");
        expect(told.filter((text) => text.includes("READY=1")).length).toBe(1);
        await until("node 2 knows the next leader", async () =>
          [2, 3].includes((await cluster.status(2))?.leader ?? 0),
        );
        const next = await cluster.leader();
        // A leadership transfer skips the pre-vote.
        expect(cluster.log(next).slice(logged.get(next))).not.toContain("role=preCandidate");
      } finally {
        await cluster.stop();
        clearInterval(reading);
        socket.close();
      }
    });
  },
);

/** Puts one value after the other, until the node takes no connection; returns how each put ended. */
async function writeUntilGone(endpoint: string, client: number, load: { ends: boolean }): Promise<string[]> {
  const answers: string[] = [];
  for (let at = 0; !load.ends; at++) {
    try {
      const response = await fetch(`http://${endpoint}/v1/kv/c${client}-${at}`, { method: "PUT", body: "x" });
      const body = await response.text();
      answers.push(response.ok ? "200" : (/"code":"(\w+)"/.exec(body)?.[1] ?? body));
      if (!response.ok) return answers;
    } catch (error) {
      const code = error instanceof Error && "code" in error ? String(error.code) : String(error);
      if (!/refused/i.test(code)) answers.push(code);
      return answers;
    }
  }
  return answers;
}
