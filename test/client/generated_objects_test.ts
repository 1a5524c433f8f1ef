/** `view.object` on generated schemas. test/runtime/client/object_test.ts has the examples, which run on every runtime. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { get, undeclared, withClient } from "../runtime/client/typed_reads.ts";
import { configurations, configurationsWithSlashes } from "./generated_objects.ts";
import { libraries } from "./schema_libraries.ts";

const options = { allowEmpty: true, allowShrink: true, failOnHotfix: false };
const runs = { seed: 1, numRuns: 60, plugins: [fc.unbiased()] };

test("with recorded types, any schema gives what it gives for the applied object", () =>
  withClient(async (client) => {
    const property = fc.property(fc.oneof(configurations, configurationsWithSlashes), async ({ shape, value }) => {
      await client.apply("app/", value, options);
      for (const schema of Object.values(libraries).map((schemaOf) => schemaOf(shape))) {
        const expected = schema["~standard"].validate(structuredClone(value)).value;
        for (const form of [schema, undeclared(schema)]) expect(await get(client, form)).toEqual(expected);
      }
    });
    await fc.assert(property, runs);
  }));

test("without recorded types, the declared types restore the applied object", () =>
  inVirtualTime({ nodes: 1, level: 9 }, async ({ client }) => {
    const property = fc.property(configurations, async ({ shape, value }) => {
      await client.apply("app/", value, options);
      for (const [name, schemaOf] of Object.entries(libraries))
        expect(await get(client, schemaOf(shape)), name).toEqual(value);
    });
    await fc.assert(property, runs);
  }));
