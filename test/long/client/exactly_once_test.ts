/** Compare-and-set increments through connections that lose responses, while leaders crash: each acknowledged increment is applied once. */
import { expect, test } from "bun:test";
import type { ServerWebSocket } from "../../../src/net/http/types.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { connect } from "../../../src/mod.ts";
import { CounterLoad } from "../../helpers/counter_load.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";

const clients = 4;
const increments = 10;

test("increments are applied exactly once while responses are lost and two leaders of five nodes crash", () =>
  inVirtualTime({ nodes: 5 }, async ({ cluster, world, client }) => {
    const random = seededRandom(7);
    let losses = 0;
    const lossy = (socket: ServerWebSocket): ServerWebSocket => ({
      ...socket,
      send: (bytes) => (random.next() < 0.2 ? socket.close(1011, `loss ${++losses}`) : socket.send(bytes)),
    });
    for (const id of cluster.ids) {
      const { webSocket, ...own } = cluster.handlersOf(id);
      const open: typeof webSocket.open = (socket, request) => webSocket.open(lossy(socket), request);
      await cluster.setHandlers(id, { ...own, webSocket: { ...webSocket, open } });
    }
    const load = new CounterLoad();
    load.onAcknowledged = () => [10, 25].includes(load.acknowledged.size) && cluster.kill(world.leader?.id ?? 0);
    await Promise.all(
      Array.from({ length: clients }, async (_, at) => {
        using own = connect({ endpoints: cluster.endpoints.split(","), timeoutMs: 20_000 });
        await load.run(own, { name: `client-${at}`, count: increments });
      }),
    );
    expect(await load.problems(client)).toEqual([]);
    expect([load.acknowledged.size, world.up.length]).toEqual([clients * increments, 3]);
    expect(losses).toBeGreaterThan(10);
  }));
