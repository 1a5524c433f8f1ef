/** Real nodes whose clients have taken every file descriptor that is meant for clients. */
import { expect, test } from "bun:test";
import { proaBinary } from "../helpers/binary.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { handshake, RawClient } from "../net/http/wire_bytes.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";

const reason = missing(["prlimit"]);
const limited = ["prlimit", "--nofile=100:100", proaBinary()];

test.skipIf(reason !== null)(
  `a leader at its connection limit accepts forwarded writes, but no client posing as a peer${leftOut(reason)}`,
  async () => {
    const cluster = await ProcessCluster.start(2, [], { programs: { 1: limited, 2: limited } });
    await withLogs(cluster, async () => {
      const follower = await cluster.leader();
      const leader = 3 - follower;
      const root = { authorization: `Basic ${btoa("root:a password")}`, connection: "close" };
      const send = async (id: number, method: string, path: string, body: object): Promise<number> =>
        (
          await fetch(`http://${cluster.endpoint(id)}/v1/${path}`, {
            method,
            headers: root,
            body: JSON.stringify(body),
          })
        ).status;
      // The new follower has no connection to the leader yet, because no probe has asked it.
      expect(await send(follower, "POST", "leader/transfer", { to: leader })).toBe(200);
      expect(await send(leader, "POST", "users", { name: "root", password: "a password" })).toBe(200);
      expect(await send(leader, "POST", "auth", { enabled: true })).toBe(200);
      await until(
        "the follower requires a user",
        async () => (await fetch(`http://${cluster.endpoint(follower)}/v1/kv/a?consistency=stale`)).status === 401,
      );
      let admitted = 0;
      const connect = async (headers = ""): Promise<string> => {
        const response = await (
          await new RawClient(cluster.portsOf(leader).service).send(handshake(headers))
        ).read("\r\n\r\n");
        if (response.includes(" 101 ")) admitted++;
        return response;
      };
      // Idle connections of the setup give way only after a second, so fill until the WebSockets alone reach the limit.
      await until("the leader is full", async () => {
        let response = await connect();
        while (response.includes(" 101 ")) response = await connect();
        return response.includes(`serves ${admitted} clients`);
      });
      expect(await connect("x-proa-peer: yes\r\n")).toContain(" 503 ");
      expect(await send(follower, "PUT", "kv/a", {})).toBe(200);
    }).finally(() => cluster.stop());
  },
);
