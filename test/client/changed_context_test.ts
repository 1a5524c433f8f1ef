/** A running client moves to a new certificate and to new endpoints, in virtual time. */
import { expect, test } from "bun:test";
import { ContextKeeper } from "../../src/client/context/keeper.ts";
import { plainHttp } from "../../src/client/security.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import type { ClientMaterial } from "../../src/net/tls/credentials.ts";
import { serverOf } from "../../src/sim/world/incarnation.ts";
import { inVirtualTime, type Scene, type VirtualNode } from "../cluster/virtual_cluster.ts";
import { virtualTls } from "../cluster/virtual_tls.ts";
import { until } from "../helpers/until.ts";

/** The certificates of the open connections of all nodes. */
function presentedTo({ world, cluster }: Scene): readonly string[] {
  const ports = cluster.nodes.flatMap((node) => [...world.wholeNodeOf(node).process.ports.values()]);
  return [...new Set(ports.flatMap(({ accepted }) => [...accepted].map(({ client }) => client.certificate.chain[0])))];
}

/** The keeper of a context that only another process changes. `read` returns its present content. */
function keeperOf(read: () => ClientMaterial & { readonly endpoints: readonly string[] }): ContextKeeper {
  const storage = {
    copyId: "copy",
    read: () => ({ ca: null, cert: null, key: null, state: null, ...read() }),
    change: () => Promise.resolve(false),
    inspect: () => Promise.reject(new Error("no certificate is renewed")),
  };
  return new ContextKeeper({ storage, platform: systemPlatform, security: plainHttp, authorization: null });
}

/** Adds `joiner`, and removes and switches off `old`. */
async function replaceHost({ cluster, client, world }: Scene, old: VirtualNode, joiner: number): Promise<void> {
  await cluster.join(joiner);
  await client.admin.addLearner(serverOf(joiner));
  await until(() => cluster.at(joiner).node.view(0).ready);
  await world.sleep(1000);
  await client.admin.promote(joiner);
  await client.admin.removeMember(old.id);
  cluster.kill(old.id);
  await world.sleep(2500);
}

test("calls, a watch and a lock outlast several certificates whose files another program replaces", () =>
  inVirtualTime({ writeMs: 20 }, async (scene) => {
    const tls = await virtualTls(scene);
    let files = await tls.issue("ada", 4000);
    const outages: unknown[] = [];
    using client = tls.connect(() => files, {
      repeatUnknown: false,
      onConnectionChange: (error) => outages.push(error),
    });
    const lock = await client.lock("job", { ttlMs: 2000 });
    const seen: string[] = [];
    const watch = client.watch({ key: "k" });
    const watched = (async () => {
      for await (const { events } of watch) {
        seen.push(...events.map(({ now }) => now.text));
        if (seen.at(-1) === "end") return;
      }
    })();
    const written: string[] = [];
    for (let lifetimes = 0; lifetimes < 3; lifetimes++) {
      for (const dueAt = scene.world.wallTime() + 2500; scene.world.wallTime() < dueAt;) {
        written.push(String(written.length));
        await client.put("k", written.at(-1));
      }
      files = await tls.issue("ada", 4000);
    }
    await client.put("k", "end");
    await watched;
    expect(seen).toEqual([...written, "end"]);
    expect([lock.lost.aborted, outages]).toEqual([false, []]);
  }));

test("a client keeps its connection while its new files are refused, and moves once they are complete", () =>
  inVirtualTime(async (scene) => {
    const tls = await virtualTls(scene);
    const [old, next] = [await tls.issue("ada", 60_000), await tls.issue("ada", 60_000)];
    let files: ClientMaterial = old;
    using client = tls.connect(() => files);
    const use = async (durationMs: number): Promise<void> => {
      for (let spentMs = 0; spentMs < durationMs; spentMs += 200)
        await client.put("k", "v").then(() => scene.world.sleep(200));
    };
    await use(200);
    files = { ...old, cert: next.cert };
    await use(8000);
    expect(presentedTo(scene)).toEqual([old.cert]);
    files = next;
    await use(1000);
    expect(presentedTo(scene)).toEqual([next.cert]);
  }));

test("an idle client moves to the new certificate of its context", () =>
  inVirtualTime(async (scene) => {
    const tls = await virtualTls(scene);
    const endpoints = scene.cluster.nodes.map(({ endpoint }) => endpoint);
    let files = await tls.issue("ada", 600_000);
    const keeper = keeperOf(() => ({ ...files, endpoints }));
    using client = tls.connect(() => files, {}, keeper);
    await client.put("k", "v");
    files = await tls.issue("ada", 600_000);
    await until(() => presentedTo(scene).join() === files.cert);
  }));

test("an idle client follows its context across the replacement of all hosts", () =>
  inVirtualTime({ joiners: 3, heartbeatMs: 300 }, async (scene) => {
    const { cluster } = scene;
    const first = cluster.nodes;
    let endpoints = first.map(({ endpoint }) => endpoint);
    const keeper = keeperOf(() => ({ endpoints }));
    const tls = await virtualTls(scene);
    using client = tls.connect(() => null, {}, keeper);
    using unused = tls.connect(() => null, {}, keeper);
    await client.put("k", "v");
    for (const [at, old] of first.entries()) {
      endpoints = [...endpoints.slice(1), cluster.endpoint(4 + at)];
      await replaceHost(scene, old, 4 + at);
    }
    expect((await client.admin.members()).voters).toEqual([4, 5, 6]);
    expect((await unused.get("k"))?.text).toBe("v");
    expect((await client.get("k"))?.text).toBe("v");
  }));

test("a client without a context learns of the members that join under the same leader", () =>
  inVirtualTime({ joiners: 2, heartbeatMs: 300 }, async (scene) => {
    const { cluster, world, leader, follower, other } = scene;
    using client = (await virtualTls(scene)).connect(() => null);
    await client.put("k", "v");
    await replaceHost(scene, follower, 4);
    await replaceHost(scene, other, 5);
    await world.sleep(60_000);
    await client.get("k");
    await client.get("k");
    cluster.kill(leader.id);
    expect((await client.get("k"))?.text).toBe("v");
  }));
