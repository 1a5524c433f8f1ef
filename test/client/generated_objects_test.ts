/** `view.object` on generated schemas. test/runtime/client/object_test.ts has the examples, which run on every runtime. */
import { expect, test } from "bun:test";
import { type } from "arktype";
import * as fc from "fast-check";
import * as v from "valibot";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { get, putTexts, undeclared, withClient } from "../runtime/client/typed_reads.ts";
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

test("the errors of every library name the key, hide the value, and advise quotes for a number", () =>
  withClient(async (client) => {
    await client.apply("app/", { pin: 123456, size: "hunter2", tls: ["hunter3"] });
    const members = { pin: { kind: "string" }, size: { kind: "number" }, tls: { kind: "boolean" } };
    for (const schemaOf of Object.values(libraries)) {
      const { message } = await rejection(get(client, schemaOf({ kind: "object", members, isStrict: true })));
      expect(message).toMatch(/^Invalid value of app\/pin: [^;]*put quotes around[^;]*; app\/size: [^;]*; app\/tls: /);
      expect(message).not.toMatch(/123456|hunter/);
    }
  }));

test("Valibot and ArkType declare big integers, dates, and the input of a conversion", () =>
  withClient(async (client) => {
    await putTexts(client, { id: "7", day: "2027-01-05", on: "true" });
    const isOn = (text: unknown) => text === "true";
    const schemas = [
      v.object({ id: v.bigint(), day: v.date(), on: v.pipe(v.unknown(), v.transform(isOn), v.boolean()) }),
      type({ id: "bigint", day: "Date", on: type("unknown").pipe(isOn, type("boolean")) }),
    ];
    for (const schema of schemas)
      expect(await get(client, schema)).toEqual({ id: 7n, day: new Date("2027-01-05"), on: true });
  }));
