/** `proa leader show --check`: whether the local or the given node is the leader. */
import { expect, test } from "bun:test";
import { localEndpoints } from "../../cli/commands/leader/check.ts";
import { withCluster } from "../service/service_cluster.ts";
import { enoughTime } from "../helpers/enough_time.ts";
import { jsonObject, proa } from "./proa.ts";

test("the exit status reports whether this machine is the leader, as confirmed by a majority", () =>
  withCluster(3, async (cluster) => {
    const leader = await cluster.leader();
    const follower = await cluster.follower();
    const check = async (...args: readonly string[]): Promise<readonly [number | null, string]> => {
      const endpoints = cluster.nodes.map(({ service }) => `127.0.0.1:${service.port}`).join(",");
      const { status, stdout, stderr } = await proa(["leader", "show", "--check", "--json", "-e", endpoints, ...args]);
      return [status, stdout + stderr];
    };
    const ms = await enoughTime(700, async () => {
      const [status, text] = await check();
      expect([status, jsonObject(text)["leader"]]).toEqual([0, leader.id]);
    });
    expect((await check("--node", `${leader.id}`))[0]).toBe(0);
    const no = await check("--node", `${follower.id}`);
    expect([no[0], no[1].includes(`node ${leader.id} leads`)]).toEqual([7, true]);
    expect((await check("-e", "127.0.0.1:1"))[0]).toBe(3);
    cluster.isolate(leader.id);
    const own = ["-e", `127.0.0.1:${leader.service.port}`, "--node", `${leader.id}`];
    const alone = await check(...own, "--timeout", `${ms}ms`);
    expect([alone[0], alone[1].includes('"leader":')]).toEqual([7, false]);
  }));

test("an endpoint is local if it resolves to an address of this machine", async () => {
  const endpoints = ["127.0.0.1:5001", "127.8.9.1:5001", "localhost:5002", "192.0.2.7:5001", "[2001:db8::1]:5001"];
  expect(await localEndpoints(endpoints)).toEqual(endpoints.slice(0, 3));
});
