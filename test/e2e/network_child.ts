/**
 * A cluster on a network of its own, which is broken in one way after the other: says "ok" and which after each. As root,
 *
 *     bun test/e2e/network_child.ts [udp or tcp] [journey] [slow]
 *
 * with the protocol that the nodes speak (they hear nothing of the other), the name of a journey of network_scenarios.ts,
 * and `slow` to include the cases that take long.
 */
import { fileURLToPath } from "node:url";
import { BrokenWorld } from "./broken_world.ts";
import { enterNamespaces } from "./namespaces.ts";
import { journeyOf } from "./network_scenarios.ts";

enterNamespaces(fileURLToPath(import.meta.url));
const [protocol, name = "three", pace] = process.argv.slice(2);
const kind = protocol === "tcp" ? "tcp" : "udp";
const journey = journeyOf(name, kind, pace === "slow");
const world = await BrokenWorld.start(kind, journey);
try {
  await world.serves();
  for (const scenario of journey.scenarios) {
    await scenario.run(world);
    await world.cluster.caughtUp();
    console.log(`ok: ${scenario.name}`);
  }
} catch (error) {
  for (const id of world.cluster.ids) console.error(`--- node ${id}\n${world.cluster.log(id).slice(-2000)}`);
  throw error;
} finally {
  await world.stop();
}
