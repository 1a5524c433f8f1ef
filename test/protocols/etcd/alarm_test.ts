/** The alarm NOSPACE, as clients and the backend quota raise it. */
import { expect, test } from "bun:test";
import { until } from "../../helpers/until.ts";
import { type EtcdClient, withEtcdCluster } from "./etcd_cluster.ts";
import { put } from "./kv_calls.ts";
import { post } from "./more_calls.ts";

const alarm = async (client: EtcdClient, action: string, memberID = 0) =>
  (await post(client, "maintenance/alarm", { action, memberID, alarm: "NOSPACE" })).alarms ?? [];

test("every member lists an alarm from its activation to its deactivation", () =>
  withEtcdCluster(async (_, { cluster, clients, leader, other }) => {
    for (const action of ["ACTIVATE", "DEACTIVATE", "ACTIVATE", "DEACTIVATE"]) {
      await cluster.isolate(other.id); // so that one member lags
      expect(await alarm(clients[leader.id - 1], action, 1)).toHaveLength(1);
      await cluster.heal();
      const lists = await Promise.all(clients.map((client) => alarm(client, "GET")));
      expect(lists).toEqual(clients.map(() => (action === "ACTIVATE" ? [{ memberID: "1", alarm: "NOSPACE" }] : [])));
    }
  }));

test("the backend quota counts the history, and its alarm stays until it is disarmed", () =>
  withEtcdCluster(
    async (_, { clients: [one, two], client }) => {
      const value = "v".repeat(3000);
      const outcome = (...args: Parameters<typeof put>) => put(...args).then(() => "OK", String);
      for (let count = 0; count < 3; count++) await put(one, "k", value);
      const metrics = await (await fetch(`${one.url}/metrics`)).text();
      expect(metrics).toMatch(/^etcd_mvcc_db_total_size_in_bytes 9\d{3}$/m);
      expect(await alarm(one, "GET")).toEqual([]);
      expect(await outcome(one, "k", value)).toContain("database space exceeded");
      await post(one, "kv/compaction", { revision: 4 });
      expect(await alarm(two, "GET")).toEqual([{ memberID: "1", alarm: "NOSPACE" }]);
      for (const key of ["other", "k"]) expect(await outcome(two, key, "small")).toContain("database space exceeded");
      await alarm(one, "DEACTIVATE", 1);
      expect(await outcome(one, "k", value)).toBe("OK");
      await client.put("large", value.repeat(3));
      await until("a write of another protocol raises the alarm", async () => (await alarm(one, "GET")).length > 0);
    },
    { backendQuotaBytes: 10_000 },
  ));
