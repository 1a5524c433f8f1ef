/** Generated keys through export and import, and through a delete and its undo. */
import { expect, test } from "bun:test";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import type { Client } from "../../../src/mod.ts";
import { commandsWith } from "../../cli/in_process.ts";
import { withSingleNode } from "../../cluster/single_node.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { byteWord, encoded, textWord } from "./byte_words.ts";
import { checkGenerated, generatedTimeoutMs } from "./check_generated.ts";

interface Scene {
  readonly client: Client;
  readonly cwd: string;
  readonly proa: ReturnType<typeof commandsWith>;
}

/** Each character of the name and the value is one byte. */
type Key = readonly [name: string, value: string, lease?: number];

const lease = 0x1234_5678_90ab;

/** Text that some format reads as a number, a date or a constant. */
const scalar = fc.oneof(
  fc.stringMatching(/^[-+]?[019]{1,2}(\.[01]{1,2})?(e[01])?$/),
  fc.constantFrom(
    "true",
    "no",
    "null",
    "inf",
    "nan",
    "0x1F",
    "1_000",
    "9007199254740993",
    "07:32:00",
    "1979-05-27 07:32:00Z",
  ),
);
const keyOf = (names: readonly string[], value: fc.Arbitrary<string>) => fc.tuple(fc.constantFrom(...names), value);
const plainKey = keyOf(["a", "B_1", "c.d", "0", "true", "__proto__"], fc.oneof(scalar, textWord));
/** Some formats cannot hold these keys, so a case has few of them. A client of etcd registers under the ID of its lease. */
const specialKey = fc.oneof(
  keyOf(["e/f", "e/0", "a/b", encoded("g é"), "\xff"], byteWord),
  fc
    .constantFrom("10.0.0.1:80", "web-1.example.com", '{"Addr":"web"}')
    .map((value) => [`web/${lease.toString(16)}`, value, lease]),
);
const keys = fc
  .tuple(fc.array(plainKey, { minLength: 1, maxLength: 6 }), fc.array(specialKey, { maxLength: 2 }))
  .map((parts): readonly Key[] => parts.flat());

/** Declares a test whose cases each begin on a node without keys. */
function roundTrip<Case>(
  title: string,
  cases: fc.Arbitrary<Case>,
  check: (scene: Scene, drawn: Case) => Promise<void>,
) {
  const onNode = () =>
    withSingleNode(({ client, endpoint }) =>
      inTempDirectory(async (cwd) => {
        const proa = commandsWith({ cwd, env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "2m" } });
        await client.lease.grant({ id: lease, ttlMs: 86_400_000 });
        const checkCase = async (drawn: Case): Promise<void> => {
          await client.deleteRange({});
          await check({ client, cwd, proa }, drawn).catch((cause) => {
            throw new Error(`${JSON.stringify(drawn)}\n${cause.message}`, { cause });
          });
        };
        await checkGenerated({ cases, runs: 5, check: checkCase });
      }),
    );
  test(title, onNode, generatedTimeoutMs);
}

/** Returns the keys that the node then holds. */
async function putAll(client: Client, all: readonly Key[]): Promise<readonly Key[]> {
  const bytes = (text: string) => Buffer.from(text, "latin1");
  for (const [name, value, lease] of all) await client.put(bytes(`app/${name}`), bytes(value), { lease });
  return listing(client);
}

async function listing(client: Client): Promise<readonly Key[]> {
  const text = (bytes: Uint8Array) => Buffer.from(bytes).toString("latin1");
  return (await client.range({})).items.map(({ key, value, lease }) => [text(key), text(value), lease]);
}

/** `.env` renames a key that is no variable, and a document has no member for the mark of a folder. */
function keepsItsName(format: string, [name, value, lease = 0]: Key): boolean {
  if (format === "env") return lease !== 0 || /^[A-Za-z_][\w.-]*$/.test(name);
  return !["json", "yaml"].includes(format) || value !== "" || !`/${name}`.endsWith("/");
}

for (const format of ["jsonl", "json", "yaml", "env", "dir"]) {
  roundTrip(`keys survive an export as ${format} and its import`, keys, async ({ client, cwd, proa }, drawn) => {
    const before = await putAll(
      client,
      drawn.filter((key) => keepsItsName(format, key)),
    );
    const path = `saved.${format}`;
    rmSync(join(cwd, path), { recursive: true, force: true });
    const said = await proa(`proa kv export --prefix app/ --format ${format} ${path} --ignore-missing`);
    // Only jsonl must be able to hold every key.
    if (format !== "jsonl" && /app\/.*exit \d+$/s.test(said)) return expect(existsSync(join(cwd, path))).toBe(false);
    const kept = before.filter(([, , lease]) => lease === 0); // an import skips registrations
    expect(said).toContain(`exported ${(format === "env" ? kept : before).length} keys`);
    await client.deleteRange({});
    const flags = before.length === 0 ? "--allow-empty-input" : "";
    expect(await proa(`proa kv import --prefix app/ ${path} ${flags}`.trim())).toMatch(/imported \d+ keys.*\n$/);
    expect(await listing(client)).toEqual(kept);
  });
}

roundTrip("keys survive a delete and its undo", keys, async ({ client, proa }, drawn) => {
  const unleased = drawn.filter(([, , lease]) => lease === undefined); // a range delete rejects a registration
  const before = await putAll(client, unleased);
  await proa("proa kv del --prefix '' --allow-empty-prefix");
  const revision = await client.revision();
  const { undo } = JSON.parse(await proa(`proa kv history --prefix '' --since ${revision} --json`)).revisions[0];
  expect(await listing(client)).toEqual([]);
  expect(await proa(`${undo} --dry-run`)).toContain(`${before.length} added, 0 changed, 0 deleted`);
  expect(await proa(undo)).toMatch(/^restored .*\n$/);
  expect(await listing(client)).toEqual(before);
});

roundTrip(
  "piped settings keep their spelling, or are refused until the format is named",
  fc.array(scalar, { minLength: 1, maxLength: 2 }),
  async ({ client, proa }, values) => {
    const settings = `[app]\n${values.map((value, at) => `name${at} = ${value}\n`).join("")}`;
    const said = await proa("proa kv import", settings);
    if (/exit \d+$/.test(said)) {
      expect([said, await listing(client)]).toEqual([expect.stringContaining("--from ini"), []]);
      await proa("proa kv import --from ini", settings);
    }
    expect(await listing(client)).toEqual(values.map((value, at) => [`app/name${at}`, value, 0]));
  },
);
