/** The plain cluster that each released commit has stored opens whole, from its directories, its backup and its export. */
import { describe, expect, test } from "bun:test";
import { commitStatusFields } from "../../../src/recovery/commit_status.ts";
import { readSurvivors } from "../../../src/recovery/survivor.ts";
import { bunRuntime } from "../../../src/runtime/bun.ts";
import { withSample, withStoppedSample } from "../../cluster/sample_cluster.ts";
import { exportedKeys, sampleJson, samplePath, sampleText } from "../../helpers/samples.ts";

/** What the samples of a build hold besides what their exports say. */
interface Sample {
  readonly snapshot: { readonly keys: number; readonly revision: number };
  /** Up to where node 3 knows its log to be committed while it is alone. */
  readonly committedIndex: number;
  /** Left out: the build knows none. */
  readonly users?: readonly { readonly name: string; readonly roles: readonly string[] }[];
  /** Left out: the build knows none. */
  readonly space?: { readonly name: string; readonly keys: number };
}

const users = [{ name: "ada", roles: ["app"] }];
const team = { name: "team", keys: 40 };
const samples: Readonly<Record<string, Sample>> = {
  f3a0b72: { snapshot: { keys: 45, revision: 49 }, committedIndex: 81 }, // what its snapshot covers
  "157292b": { snapshot: { keys: 37, revision: 40 }, committedIndex: 37 }, // all of it, as its note says
  beb5d7d: { snapshot: { keys: 37, revision: 40 }, committedIndex: 41, users },
  "618c0cf": { snapshot: { keys: 37, revision: 40 }, committedIndex: 44, users, space: team },
  "7f61497": { snapshot: { keys: 38, revision: 41 }, committedIndex: 48, users, space: team },
  "92a8347": { snapshot: { keys: 38, revision: 41 }, committedIndex: 46, users, space: team },
  "33df7d8": { snapshot: { keys: 38, revision: 41 }, committedIndex: 46, users, space: team },
  "5222e1e4": { snapshot: { keys: 39, revision: 42 }, committedIndex: 48, users, space: team },
  "14e8152c": { snapshot: { keys: 39, revision: 42 }, committedIndex: 47, users, space: team },
};

describe.each(Object.keys(samples))("the data of commit %s", (commit) => {
  const exported = sampleText(`${commit}/export.jsonl`);
  const keys = exportedKeys(exported);
  const { revision } = JSON.parse(exported.slice(0, exported.indexOf("\n")));
  const { snapshot, committedIndex, users = [], space } = samples[commit];

  test("opens with every key, revision, version and lease, offline and as three equal nodes at the floor", () =>
    withStoppedSample({ file: `${commit}/nodes.tar.gz`, name: "released" }, async (cluster) => {
      const { survivor, segments } = readSurvivors(bunRuntime, cluster.data(3));
      segments.close();
      expect(survivor.revision).toBe(revision);
      expect(commitStatusFields(survivor)).toMatchObject({ committed_index: committedIndex, left_out: [] });

      await cluster.startAll();
      await cluster.untilEqual();
      expect(await cluster.keysOn(1)).toEqual(keys);
      expect(await cluster.json("kv history app/key1")).toEqual(sampleJson(`${commit}/history.json`));
      expect(JSON.parse(await cluster.read("/v1/leases"))).toMatchObject({ leases: [{ id: 1 }, { id: 2 }] });
      expect(JSON.parse(await cluster.read("/v1/users"))).toMatchObject({ users });
      expect([...(await cluster.spaces()).keys()]).toEqual(["default", ...(space === undefined ? [] : [space.name])]);
      if (space !== undefined) {
        expect(await cluster.replicaOn(1, space.name)).toHaveLength(space.keys);
        expect(await cluster.output(`put --space ${space.name} new 1`)).toBe(`ok rev=${space.keys + 2}`);
      }
      expect(await cluster.output("put new 1")).toBe(`ok rev=${revision + 1}`);
      await cluster.untilEqual();
    }));

  test("is restored at the floor, and imported completely", () =>
    withSample({ file: `${commit}/store.snapshot`, directories: ["n1"] }, async (cluster) => {
      const restored = await cluster.replicaOn(1);
      const newest = Math.max(...restored.map(({ mod_revision }) => mod_revision));
      expect({ keys: restored.length, revision: newest }).toEqual(snapshot);
      expect((await cluster.keysOn(1))[0]).toEqual(keys[0]); // its revisions, too
      await cluster.client().deleteRange({});
      await cluster.output(`kv import -f '${samplePath(`${commit}/export.jsonl`)}' --without-leases`);
      expect(valuesOf(await cluster.keysOn(1))).toEqual(valuesOf(keys));
    }));
});

/** Keys and values alone: an import gives them new revisions. */
function valuesOf(lines: readonly string[]): readonly unknown[] {
  return lines.map((line) => {
    const { key, key_b64, value, value_b64 } = JSON.parse(line);
    return [key ?? key_b64, value ?? value_b64];
  });
}
