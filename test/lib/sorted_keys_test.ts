/** `SortedKeys` agrees with a search of every folder. */
import { expect, test } from "bun:test";
import { SortedKeys } from "../../src/lib/collections/sorted_keys.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { foldersOf } from "../../src/lib/text/key_text.ts";
import { pick } from "../../src/sim/run/random_draws.ts";

test("finds the keys above and below a key, and the innermost shared folder", () => {
  const random = seededRandom(1);
  const draw = (): string =>
    Array.from({ length: pick(random, [0, 1, 2, 3, 4, 6]) }, () => pick(random, ["/", "/", "a", ".", "0"])).join("");
  for (let run = 0; run < 3000; run++) {
    const all = [...new Set(Array.from({ length: run % 20 }, draw))];
    const keys = new SortedKeys(all.slice(2));
    for (const one of all.slice(0, 2)) keys.add(one);
    const key = draw();
    const below = all.filter((one) => one.startsWith(`${key}/`)).sort();
    expect([keys.has(key), keys.above(key), [...keys.below(key)], keys.hasBelow(key), keys.sharedFolder(key)]).toEqual([
      all.includes(key),
      all.filter((one) => key.startsWith(`${one}/`)).sort(),
      below,
      below.length > 0,
      ["", ...foldersOf(key)].findLast((folder) => all.some((one) => one.startsWith(folder))) ?? null,
    ]);
  }
});
