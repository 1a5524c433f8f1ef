/** Reads and streams that are waiting when the leader is lost. */
import { expect, test } from "bun:test";
import { beforeFirstElection, inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { connectGrpc } from "../../cluster/virtual_network.ts";
import { EtcdClient, withEtcdCluster } from "./etcd_cluster.ts";
import { opGet, put, range, txn } from "./kv_calls.ts";
import { enableUsers } from "./more_calls.ts";

/** Reads one key, a streamed range, a filtered range and a transaction. Returns each result or error message. */
function readAll(client: EtcdClient): Promise<readonly string[]> {
  const ranges = [range(client, "k"), range(client, "k", "l"), range(client, "k", "l", { min_mod_revision: 1 })];
  const reads = [...ranges.map(async (read) => (await read).found), txn(client, { then: [opGet("k")] })];
  return Promise.all(reads.map((read) => read.catch((error: unknown) => (error as Error).message)));
}

test("a leader change fails the Go client's pending ranges, and all other reads succeed", () =>
  withEtcdCluster(async (client, { cluster }) => {
    const go = await client.withMetadata({ "client-api-version": "3.6" });
    await put(client, "k", "1");
    await range(client, "k");
    await cluster.loseLeader(...cluster.ids);
    const [ofGo, ofOther] = [readAll(go), readAll(client)];
    // A response on the same connection shows that the node has received the earlier calls.
    for (const one of [go, client]) expect((await range(one, "k", null, { serializable: true })).found).toBe("k=1");
    cluster.heal();
    const changed = "etcdserver: leader changed";
    expect(await ofGo).toEqual([changed, changed, changed, "then, [k=1]/1"]);
    expect(await ofOther).toEqual(["k=1", "k=1", "k=1", "then, [k=1]/1"]);
  }));

for (const electionTimeoutMs of [400, 2500])
  test(`a stream that requires a leader ends after three election timeouts of ${electionTimeoutMs} ms without one`, () =>
    inVirtualTime({ electionTimeoutMs }, async ({ cluster, world, follower }) => {
      const dial = connectGrpc.bind(null, world, world.newClient("etcd"));
      const client = await EtcdClient.connect(3, { host: `n${follower.id}`, dial, metadata: { hasleader: "true" } });
      const stream = client.stream("Watch/Watch");
      let error: string | undefined;
      void stream.ended().then((end) => (error = end?.message));
      await range(client, "k");
      await cluster.loseLeader(follower.id);
      await world.sleep(2.5 * electionTimeoutMs);
      expect(error).toBeUndefined();
      await world.sleep(electionTimeoutMs);
      expect(error).toBe("etcdserver: no leader");
    }));

test("a stream that requires a leader waits for it during the first three election timeouts after a start", () =>
  inVirtualTime({ electionTimeoutMs: 1000 }, async ({ cluster, world, follower }) => {
    const dial = connectGrpc.bind(null, world, world.newClient("etcd"));
    const watchAfterRestart = async (delayMs: number) => {
      cluster.kill(follower.id);
      await cluster.isolate(follower.id);
      cluster.start(follower.id);
      await world.sleep(delayMs);
      const client = await EtcdClient.connect(3, { host: `n${follower.id}`, dial, metadata: { hasleader: "true" } });
      const stream = client.stream("Watch/Watch");
      stream.send({ create_request: { key: Buffer.from("k") } });
      expect(await range(client, "k").catch(String)).toContain("no leader"); // the client repeats this call elsewhere
      cluster.heal();
      return stream;
    };
    expect(await (await watchAfterRestart(1000)).next()).toMatchObject({ created: true });
    expect((await (await watchAfterRestart(4000)).ended())?.message).toBe("etcdserver: no leader");
  }));

test("a stream that requires a leader waits for the first election of a new cluster", () =>
  beforeFirstElection(async (cluster) => {
    const { world } = cluster;
    await cluster.isolate(1);
    await world.sleep(100);
    const dial = connectGrpc.bind(null, world, world.newClient("etcd"));
    const client = await EtcdClient.connect(3, { host: "n1", dial, metadata: { hasleader: "true" } });
    const stream = client.stream("Watch/Watch");
    stream.send({ create_request: { key: Buffer.from("k") } });
    expect(await range(client, "k").catch(String)).toContain("no leader"); // the node has received the earlier call
    cluster.heal();
    expect(await stream.next()).toMatchObject({ created: true });
  }));

test("the Go client's authentication before a stream also waits for a leader after a start", () =>
  inVirtualTime({ electionTimeoutMs: 1000 }, async ({ cluster, world, follower }) => {
    const dial = connectGrpc.bind(null, world, world.newClient("etcd"));
    const options = { host: `n${follower.id}`, dial, metadata: { hasleader: "true" } };
    await enableUsers(await EtcdClient.connect(3, options));
    const authenticateAfterRestart = async (delayMs: number) => {
      cluster.kill(follower.id);
      await cluster.isolate(follower.id);
      cluster.start(follower.id);
      await world.sleep(delayMs);
      const client = await EtcdClient.connect(3, options);
      const login = { name: "root", password: "secret" };
      const outcome = client.invoke("Auth/Authenticate", login).then(() => "authenticated", String);
      await world.sleep(500);
      cluster.heal();
      return outcome;
    };
    expect(await authenticateAfterRestart(1000)).toBe("authenticated");
    expect(await authenticateAfterRestart(4000)).toContain("no leader");
  }));
