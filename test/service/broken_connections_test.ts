/** Breaks the connection under each message that a forwarded request causes between nodes, on each path to a leader. */
import { expect, test } from "bun:test";
import { asProaError } from "../../src/lib/errors.ts";
import { inVirtualTime, type Scene, type VirtualNode } from "../cluster/virtual_cluster.ts";
import { until } from "../helpers/until.ts";

const group = 1;

/** Returns how often the request was applied although its client got an error. */
async function breakEachMessage(scene: Scene, via: VirtualNode, kind: "put" | "compact"): Promise<number> {
  const { world, cluster, newSession } = scene;
  const session = newSession({ space: "s" });
  const direct = cluster.at(2);
  const put = { method: "PUT", path: "/v1/kv/k", body: Buffer.from("v") };
  let unconfirmed = 0;
  for (let position = 1; ; position++) {
    await session.http(direct, put);
    await world.sleep(20);
    const { revision } = direct.node.view(group);
    const compact = { method: "POST", path: "/v1/compact", body: Buffer.from(JSON.stringify({ revision })) };
    let messages = 0;
    world.sockets.onSend = ({ client }) => {
      if (!world.ids.includes(client.process.id) || ++messages !== position) return;
      // A request still arrives, but a response does not.
      world.timeline.after(0, () => client.fail("ECONNRESET"));
      world.timeline.after(10, () => client.peer?.fail("ECONNRESET"));
    };
    const error = await session.http(via, kind === "put" ? put : compact).then(() => null, asProaError);
    world.sockets.onSend = () => undefined;
    await world.sleep(50);
    const repeated = kind === "compact" ? await session.http(direct, compact).then(() => null, asProaError) : null;
    const effects =
      kind === "put" ? direct.node.view(group).revision - revision : Number(repeated?.code === "COMPACTED");
    const allowed = error === null ? [1] : error.applied === "no" ? [0] : [0, 1];
    expect(allowed, `${kind} via n${via.id}, message ${position}: ${error?.message}`).toContain(effects);
    if (error !== null) unconfirmed += effects;
    if (messages < position) return unconfirmed;
  }
}

test("a forwarded change takes effect as reported, whichever message of its path is lost", () =>
  inVirtualTime(async (scene) => {
    const { cluster, world, client } = scene;
    await client.admin.createSpace({ name: "s", voters: [1, 2] });
    const paths = [
      { via: 3, leader: 1 }, // the first host leads
      { via: 3, leader: 2 }, // the first host forwards again
      { via: 1, leader: 2 }, // a follower
      { via: 3, leader: 2, closed: 1 }, // the second host
    ];
    for (const { via, leader, closed } of paths) {
      await until(`node ${leader} leads the space`, () => {
        const current = world.leaderOf(group);
        if (current?.id !== leader) current?.node?.transferLeader(group, leader, () => undefined);
        return current?.id === leader;
      });
      if (closed !== undefined) await cluster.setHandlers(closed, null);
      for (const kind of ["put", "compact"] as const)
        expect(await breakEachMessage(scene, cluster.at(via), kind)).toBeGreaterThan(0);
    }
  }));
