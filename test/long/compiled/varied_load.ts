/** Writes of every kind through one node, with random keys and values. The cluster must have the space `team`. */
import { GrpcError } from "../../../cli/import/grpc_client.ts";
import { type Client, connect } from "../../../src/connect.ts";
import type { Random } from "../../../src/lib/random.ts";
import { until } from "../../helpers/until.ts";
import { EtcdClient } from "../../protocols/etcd/etcd_cluster.ts";
import { RandomRequests } from "../../protocols/etcd/random_requests.ts";

interface Target {
  readonly endpoint: string;
  readonly etcdPort: number;
  readonly random: Random;
}

const password = "a long pässwörd";

export async function variedLoad({ endpoint, etcdPort, random }: Target): Promise<void> {
  const options = { endpoints: [endpoint], timeoutMs: 30_000 };
  await using client = connect(options);
  await using team = connect({ ...options, space: "team" });
  await writeAsEtcd(etcdPort, random);
  await Promise.all([writeKeys(client, random), writeKeys(team, random)]);

  const name = `n${random.integer(0, 1e9)}`;
  await client.admin.changeSettings({ history_revisions: random.integer(1000, 2000) });
  await client.admin.createSpace({ name });
  await client.admin.removeSpace(name, { force: true });
  await client.admin.addRole({ name, rights: [{ prefix: "ключ/", access: "readwrite" }] });
  await client.admin.addUser({ name, password, roles: [name] });
  await client.admin.addUser({ name: `${name}-root`, password, roles: ["root"] });
  await client.admin.setAuth(true);
  await using user = connect({ ...options, credentials: { user: name, password } });
  const { id } = await user.lease.grant({ ttlMs: 60_000 });
  await user.put("ключ/signed", name, { lease: id, message: "größer als 💾" });
  await user.lease.revoke(id);
  await using root = connect({ ...options, credentials: { user: `${name}-root`, password } });
  await root.admin.setAuth(false);
}

async function writeKeys(client: Client, random: Random): Promise<void> {
  const bytes = (length: number): Uint8Array => Uint8Array.from({ length }, () => random.integer(0, 255));
  const keys = ["plain", "ключ/é", "鍵/💾", "nul\0inside", Uint8Array.of(0xff, 0xc0, 0x80), bytes(9), bytes(3000)];
  const expiring = await client.lease.grant({ ttlMs: 1000 });
  const [kept, revoked] = [await client.lease.grant({ ttlMs: 3_600_000 }), await client.lease.grant({ ttlMs: 60_000 })];
  const sizes = [0, 1, 7, 200, 3000, 40_000, 300_000];
  const shift = random.integer(0, sizes.length);
  await Promise.all(keys.map((key, at) => client.put(key, bytes(sizes[(at + shift) % sizes.length]))));
  await client.put("kept", bytes(20), { lease: kept.id });
  await client.put("revoked", bytes(20), { lease: revoked.id });
  await client.lease.renew(kept.id);
  await client.lease.revoke(revoked.id);
  await client.put(keys[1], "stale", { ifRevision: 1 });
  for (const exists of [true, false])
    await client.txn({
      if: [{ key: keys[4], exists }],
      then: [{ put: bytes(4), value: bytes(5000) }, { delete: keys[5] }, { get: keys[2] }],
      else: [{ range: { prefix: "ключ/" } }, { put: "else", value: "ß" }],
    });
  await client.incr("counter", 2n ** 53n + BigInt(random.integer(0, 1e9)));
  await client.apply(
    "config/",
    { größe: random.next(), list: [1, null], tree: { "💾": bytes(3) } },
    { failOnHotfix: false },
  );
  await (await client.lock("lock")).release();
  await client.admin.compact();
  await client.delete("plain");
  await client.deleteRange({ prefix: "config/tree/" });
  await until("a lease expires", async () => (await client.lease.timeToLive(expiring.id)) === null);
}

async function writeAsEtcd(port: number, random: Random): Promise<void> {
  const client = await EtcdClient.connect(port);
  try {
    const { ID } = await client.invoke("Lease/LeaseGrant", {
      TTL: 3600,
      ID: 2n ** 62n + BigInt(random.integer(0, 1e9)),
    });
    const requests = new RandomRequests(random.integer(0, 1e9), [ID]);
    for (let count = 0; count < 60; count++) {
      const { path, types, request } = requests.next();
      try {
        requests.revision = (await client.call(path, types, request)).header.revision;
      } catch (error) {
        if (!(error instanceof GrpcError)) throw error; // some random requests are invalid
      }
    }
  } finally {
    client.close();
  }
}
