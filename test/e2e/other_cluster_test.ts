/** Unknown peers on the ports of a node are counted and logged, and change no state. */
import { expect, test } from "bun:test";
import { connect } from "node:net";
import { seededRandom } from "../../src/lib/random.ts";
import { until } from "../helpers/until.ts";
import { staticFlags, withEmbeddedHosts } from "./embedded_host.ts";

for (const transport of ["tcp", "udp"])
  test(
    `M13 over ${transport}, a node of another cluster gets no vote, and is logged with both server lists and a fix`,
    withEmbeddedHosts(async (a, b, c) => {
      await a.embed(`${staticFlags(a, [a, b])} --transport ${transport}`);
      await b.embed(`${staticFlags(b, [a, b, c])} --transport ${transport}`);
      const [short, long] = [`1,${a.at};2,${b.at}`, `1,${a.at};2,${b.at};3,${c.at}`];
      await a.logs(`node 2 belongs to another cluster its_servers=${long} our_servers=${short} change=`);
      await b.logs(`node 1 belongs to another cluster its_servers=${short} our_servers=${long} change=`);
      expect(a.log).toContain("give all nodes the same --servers");
      for (const host of [a, b]) {
        await until("a frame is counted", async () => (await host.admin.status()).transport.frames_foreign > 0);
        expect(await host.admin.status()).toMatchObject({ term: 0, leader: null, transport: { messages_received: 0 } });
      }
    }),
  );

test(
  "100,000 random bytes on each port change nothing but a counter",
  withEmbeddedHosts(async (a) => {
    await a.embed(`${staticFlags(a)} --transport tcp`);
    await a.connect().put("a", "1");
    const { term, revision } = await a.admin.status();
    const random = seededRandom(42);
    for (const address of [a.peer, a.service]) {
      const socket = connect({ host: "127.0.0.1", port: Number(address.split(":")[1]) });
      socket.on("error", () => undefined).resume(); // the node may close the connection early
      socket.end(Uint8Array.from({ length: 100_000 }, () => random.integer(0, 255)));
      await new Promise((resolve) => socket.on("close", resolve));
    }
    await until("the bytes are counted", async () => {
      const { frames_corrupt, frames_foreign } = (await a.admin.status()).transport;
      return frames_corrupt + frames_foreign > 0;
    });
    expect(await a.admin.status()).toMatchObject({ term, revision, leader: 1 });
    expect((await a.connect().get("a")).text).toBe("1");
  }),
);
