/** Tests that enable the faults of the in-memory network would still pass if no fault were injected. */
import { expect, test } from "bun:test";
import { seededRandom } from "../../src/lib/random.ts";
import { MemoryNetwork, type NetworkFaults } from "./memory_network.ts";
import { clusterId } from "../wire/sample_messages.ts";
import { collect } from "./conformance.ts";
import { heartbeat, roundOf } from "./frames.ts";

/** The rounds that node 2 sees of those that node 1 sends, under `faults`. */
function delivered(seed: number, faults: NetworkFaults): readonly number[] {
  const network = new MemoryNetwork({ random: seededRandom(seed), clusterId, encode: true });
  network.faults = faults;
  const sender = network.attach(1);
  const received = collect(network.attach(2));
  sender.send(Array.from({ length: 200 }, (_, round) => heartbeat({ to: 2, round })));
  network.deliverAll();
  return received.map(roundOf);
}

test("the network drops, duplicates and reorders with the given probabilities, deterministically per seed", () => {
  const inOrder = Array.from({ length: 200 }, (_, round) => round);
  const none = { drop: 0, duplicate: 0, reorder: 0 };
  expect(delivered(1, none)).toEqual(inOrder);
  expect(delivered(1, { ...none, drop: 1 })).toEqual([]);

  const dropped = delivered(1, { ...none, drop: 0.5 });
  expect(dropped.length).toBeGreaterThan(60);
  expect(dropped.length).toBeLessThan(140);
  expect([...dropped].sort((a, b) => a - b)).toEqual([...dropped]);

  const repeated = delivered(1, { ...none, duplicate: 0.5 });
  expect(repeated.length).toBeGreaterThan(300);
  expect([...new Set(repeated)].sort((a, b) => a - b)).toEqual(inOrder);

  const reordered = delivered(1, { ...none, reorder: 1 });
  expect(reordered.join() === inOrder.join()).toBe(false);
  expect([...reordered].sort((a, b) => a - b)).toEqual(inOrder);

  const all = { drop: 0.2, duplicate: 0.2, reorder: 0.2 };
  expect(delivered(9, all)).toEqual(delivered(9, all));
  expect(delivered(9, all).join() === delivered(10, all).join()).toBe(false);
});
