/** Images that overlap without a pause, as backups and transfers do on a busy node. */
import { expect, test } from "bun:test";
import { seededRandom } from "../../src/lib/random.ts";
import { Store } from "../../src/store/mod.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { firstSeed } from "../helpers/seeds.ts";
import { apply, compact, del, delRange, put } from "./driver.ts";

function readAll(image: ReturnType<Store["image"]>): Buffer {
  const slices: Buffer[] = [];
  for (let slice = image.next(4096); slice !== null; slice = image.next(4096)) slices.push(Buffer.from(slice));
  image.close();
  return Buffer.concat(slices);
}

test("deleted keys are freed although some image is always open", () => {
  const store = new Store(1);
  const sizes: number[] = [];
  let image = store.image();
  for (let round = 0; round < 40; round++) {
    apply(store, ...Array.from({ length: 100 }, (_, at) => put(`${"k".repeat(2000)}/${round}/${at}`, "")));
    apply(store, delRange("k", null));
    apply(store, compact(store.revision));
    const next = store.image();
    image.close();
    image = next;
    sizes.push(store.memory.names);
  }
  expect(sizes.at(-1)).toBeLessThanOrEqual(Math.max(...sizes.slice(0, 15)));
});

test("an image is unchanged by the keys that other images free", () => {
  for (let seed = firstSeed; seed < firstSeed + (runsAllSetups ? 40 : 15); seed++) {
    const random = seededRandom(seed);
    const store = new Store(1);
    const open: { readonly image: ReturnType<Store["image"]>; readonly expected: Buffer }[] = [];
    for (let step = 0; step < 300; step++) {
      const key = `k${random.integer(0, 5)}`;
      apply(store, [put(key, `${step}`), del(key), compact(store.revision)][random.integer(0, 2)]);
      if (random.next() < 0.2) open.push({ expected: readAll(store.image()), image: store.image() });
      if (open.length < 4) continue;
      const [{ image, expected }] = open.splice(random.integer(0, 3), 1);
      expect(readAll(image).equals(expected), `seed ${seed}`).toBe(true);
    }
  }
});

test("each image counts its references to deleted keys, even while the history still has their versions", () => {
  const store = new Store(1);
  apply(store, ...Array.from({ length: 1000 }, (_, at) => put(`k${at}`, "")));
  const images = [store.image(), store.image()];
  apply(store, delRange("k", null));
  const sizes = images.map((image) => {
    const { viewed } = store.memory;
    readAll(image);
    return viewed;
  });
  expect([...sizes, store.memory.viewed]).toEqual([128_000, 64_000, 0]);
});
