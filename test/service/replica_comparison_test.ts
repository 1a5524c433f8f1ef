/** The comparison of `proa doctor --scrub`, on whole nodes in virtual time. */
import { expect, test } from "bun:test";
import { requestOf } from "../../src/api/build_request.ts";
import { replicaValueFindings } from "../../src/doctor/checks/replica_values.ts";
import { compareReplicas } from "../../src/doctor/compare_replicas.ts";
import { inVirtualTime, type Scene, type VirtualNode } from "../cluster/virtual_cluster.ts";
import { sealedRecord } from "../helpers/sealed_record.ts";
import { hintText } from "../../src/lib/errors.ts";

const values = { cacheBytes: 0, limits: { segmentBytes: 40_000, payloadBytesMin: 500, valueBytesMin: 100 } };
const names = Array.from({ length: 20 }, (_, number) => `k${number + 10}`);

async function store({ cluster, client, world }: Scene): Promise<void> {
  await client.txn({ then: names.map((put) => ({ put, value: sealedRecord(put) })) });
  await cluster.caughtUp();
  await world.sleep(500);
}

/** Does what a repair of 0.5.0 could do. */
function replaceValue({ disk }: VirtualNode, key: string): void {
  disk.hasCorruptValues = true;
  for (const name of disk.folder.list().keys()) {
    const content = disk.folder.contentOf(name);
    const offset = Buffer.from(content).indexOf(sealedRecord(key));
    if (offset !== -1) content.set(sealedRecord("another"), offset);
  }
}

async function findings({ cluster }: Scene, ids = cluster.ids, beforeRequest = async (_id: number) => {}) {
  const comparison = await compareReplicas(ids, async (id, query) => {
    await beforeRequest(id);
    const response = await cluster.fetch(id, requestOf("GET /v1/digest", { query }).path).catch(() => null);
    return response?.ok ? response.json() : null;
  });
  return replicaValueFindings({ machines: new Map() }, new Map([["default", comparison]])).map(
    ({ severity, message, command }) => [severity, message.replace(/[;:].*/, ""), hintText(command)],
  );
}

test("the comparison names each value that differs although its checksum is the same, also under writes", () =>
  inVirtualTime({ values }, async (scene) => {
    const { cluster, client } = scene;
    await store(scene);
    let count = 0;
    const write = async () => void (await client.put("k15-counter", `${count++}`));
    expect(await findings(scene, cluster.ids, write)).toEqual([]);
    for (const key of ["k10", "k17", "k18"]) replaceValue(cluster.at(3), key);
    replaceValue(cluster.at(1), "k29");
    const repair = "proa node repair --data DIRECTORY";
    expect(await findings(scene, cluster.ids, write)).toEqual([
      ["critical", "node 3 differs from nodes 1 and 2 in keys k10, k17 and k18 in space default", repair],
      ["critical", "node 1 differs from nodes 2 and 3 in key k29 in space default", repair],
    ]);
  }));

test("the comparison names a node that fails, and suggests no repair without a majority", () =>
  inVirtualTime({ values }, async (scene) => {
    const { cluster } = scene;
    await store(scene);
    replaceValue(cluster.at(3), "k12");
    cluster.kill(1);
    expect(await findings(scene)).toEqual([
      [
        "critical",
        "nodes 2 and 3 have different values for key k12 in space default, and no majority shows which is right",
        "proa kv put --space default KEY VALUE",
      ],
      ["advice", "the values of node 1 were not compared", "proa cluster status"],
    ]);
  }));

test("the comparison continues after a page that is full", () =>
  inVirtualTime({ values }, async (scene) => {
    const { cluster, client } = scene;
    for (let number = 0; number < 9; number++) await client.put(`a${number}`, new Uint8Array(1_000_000));
    await store(scene);
    replaceValue(cluster.at(2), "k20");
    expect((await findings(scene)).map(([, message]) => message)).toEqual([
      "node 2 differs from nodes 1 and 3 in key k20 in space default",
    ]);
  }));
