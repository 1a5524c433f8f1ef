/** The rule for puts by hand agrees with the reader of documents. */
import { expect, test } from "bun:test";
import { keysAboveIn, SortedKeys } from "../../src/lib/collections/sorted_keys.ts";
import { DocumentError, documentOf } from "../../src/lib/documents/document.ts";
import { misfitOf, type RecordedKeys } from "../../src/lib/documents/misfits.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { type KeyType, keyTypeOf } from "../../src/lib/documents/value_types.ts";
import { pick } from "../../src/sim/run/random_draws.ts";

function isDocument(values: ReadonlyMap<string, Uint8Array>, types: ReadonlyMap<string, KeyType>): boolean {
  const items = Array.from(values, ([key, value]) => ({ key: Buffer.from(key), value, lease: 0 }));
  try {
    return documentOf({ prefix: new Uint8Array(), items, types }) instanceof Map;
  } catch (error) {
    if (error instanceof DocumentError) return false;
    throw error;
  }
}

/** Calls `onLookup` for each search of an index. */
function recordedKeys(
  values: ReadonlyMap<string, Uint8Array>,
  types: ReadonlyMap<string, KeyType>,
  onLookup = (): unknown => null,
): RecordedKeys {
  const counted =
    <Found>(find: (key: string) => Found) =>
    (key: string): Found => {
      onLookup();
      return find(key);
    };
  const [stored, recorded] = [new SortedKeys(values.keys()), new SortedKeys(types.keys())];
  const firstStored = counted((start) => stored.firstFrom(start));
  const firstRecorded = counted((start) => recorded.firstFrom(start));
  return {
    recordOf: counted((key) => types.get(key) ?? null),
    recordedAbove: (key) => keysAboveIn(key, firstRecorded),
    recordsBelow: counted((key) => [...types].filter(([other]) => other.startsWith(`${key}/`))),
    valueOf: counted((key) => values.get(key) ?? null),
    keysAbove: (key) => keysAboveIn(key, firstStored),
    keysBelow: counted((key) => stored.below(key)),
    isDeployed: () => true,
  };
}

const deep = "/a".repeat(2000);

test.each([
  ["outside the records", `web${deep}`, null],
  ["of a recorded key", `app/nested${deep}`, null],
  ["beside a recorded key", `app/nested${deep}b`, null],
  ["below a short key", `app/short${deep}`, "parent"],
  ["below a deep key", `app/nested${deep}${deep}`, "parent"],
  ["below a name with slashes", `app/name${deep}${deep}`, null],
] as const)("a put with thousands of slashes %s takes few lookups", (_, key, kind) => {
  const paths = [["app", "short"], `app/nested${deep}`.split("/"), ["app", `name${deep}`]];
  const types = new Map(paths.map((names) => [names.join("/"), keyTypeOf("string", names)]));
  const value = Buffer.from("x");
  let lookups = 0;
  const keys = recordedKeys(new Map(types.keys().map((one) => [one, value])), types, () => lookups++);
  expect(misfitOf({ key, value, hasLease: false }, keys)?.kind ?? null).toBe(kind);
  expect(lookups).toBeLessThan(50);
});

test("a put beside applied keys is refused exactly if they would form no document", () => {
  const random = seededRandom(1);
  const drawNames = (): string[] =>
    Array.from({ length: pick(random, [1, 2, 2, 3]) }, () => pick(random, ["a", "a", "b", "a/b", "/a", ""]));
  let refusals = 0;
  for (let run = 0; run < 5000; run++) {
    const [values, types] = [new Map<string, Uint8Array>(), new Map<string, KeyType>()];
    const paths: string[] = [];
    for (const names of Array.from({ length: 4 }, drawNames)) {
      const [key, path] = [names.join("/"), `${names.join(" ")} `];
      if (key === "" || types.has(key) || paths.some((one) => one.startsWith(path) || path.startsWith(one))) continue;
      const type = pick(random, ["string", "string", "mapping", "null"] as const);
      paths.push(path);
      types.set(key, keyTypeOf(type, names));
      if (type !== "null" && pick(random, [true, true, false])) values.set(key, Buffer.from("{}"));
    }
    const keys = recordedKeys(values, types);
    const put = {
      key: drawNames().join("/"),
      value: Buffer.from(pick(random, ["", "x", "{}", '{"a":1}'])),
      hasLease: false,
    };
    const misfit = misfitOf(put, keys);
    if (put.key === "" || misfit?.kind === "value") continue;
    if (misfit !== null) refusals++;
    expect(misfit === null, JSON.stringify([put.key, String(put.value), [...types], [...values.keys()]])).toBe(
      isDocument(new Map(values).set(put.key, put.value), types),
    );
  }
  expect(refusals).toBeGreaterThan(200);
});
