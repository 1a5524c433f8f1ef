/** How the alarm NOMEMORY appears to the clients of etcd, which has only NOSPACE. */
import { expect, test } from "bun:test";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { until } from "../../helpers/until.ts";

const url = "http://n1:3";
const get = async (path: string): Promise<string> => (await fetch(`${url}/${path}`)).text();
const post = async (path: string, body = {}) =>
  (await fetch(`${url}/v3/${path}`, { method: "POST", body: JSON.stringify(body) })).json();
const put = () => post("kv/put", { key: btoa("k"), value: btoa("v") });
const exceeded = { message: "etcdserver: mvcc: database space exceeded" };

test("a memory alarm rejects puts and leases, fails only the health probe, and is listed as NOSPACE", () =>
  inVirtualTime({ nodes: 1 }, async ({ world, leader, client }) => {
    await client.put("large", new Uint8Array(100_000));
    const { dbSize, dbSizeInUse } = await post("maintenance/status");
    expect([Number(dbSize) > 100_000, dbSizeInUse]).toEqual([true, dbSize]);
    const [, quota] = /^etcd_server_quota_backend_bytes (.*)/m.exec(await get("metrics"));
    expect(Number(quota)).toBeGreaterThan(10 * Number(dbSize));

    world.stateOf(leader).isMemoryFull = true;
    await until(async () => (await get("metrics")).includes('proa_alarm{kind="NOMEMORY"} 1'));
    expect([await put(), await post("lease/grant", { TTL: 10 })]).toMatchObject([exceeded, exceeded]);
    expect((await post("maintenance/alarm")).alarms).toEqual([{ memberID: "1", alarm: "NOSPACE" }]);
    expect((await post("maintenance/status")).errors.join()).toContain("alarm:NOSPACE");
    expect(JSON.parse(await get("health"))).toEqual({ health: "false", reason: "ALARM NOSPACE" });
    for (const path of ["health?exclude=NOSPACE", "livez", "readyz", "readyz/linearizable_read"])
      expect([path, (await fetch(`${url}/${path}`)).status]).toEqual([path, 200]);
    expect(await post("kv/deleterange", { key: btoa("large") })).toMatchObject({ deleted: "1" });
    world.stateOf(leader).isMemoryFull = false;
    await until("a put succeeds", async () => "header" in (await put()));

    await post("maintenance/alarm", { action: "ACTIVATE", memberID: "1", alarm: "NOSPACE" });
    expect(await put()).toMatchObject(exceeded);
    await post("maintenance/alarm", { action: "DEACTIVATE", memberID: "1", alarm: "NOSPACE" });
    expect(await put()).toHaveProperty("header");
  }));
