/** `view.object` on generated schemas. test/runtime/client/object_test.ts has the examples, which run on every runtime. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { z } from "zod";
import { applyFile, get, undeclared, withClient } from "../runtime/client/typed_reads.ts";
import { configurations, configurationsWithSlashes, type Shape } from "./generated_objects.ts";

function zodOf(shape: Shape): z.ZodType {
  switch (shape.kind) {
    case "string":
    case "number":
    case "boolean":
      return z[shape.kind]();
    case "literal":
      return z.literal(shape.value);
    case "list":
      return z.array(zodOf(shape.of));
    case "record":
      return z.record(z.string(), zodOf(shape.of));
    case "optional":
    case "nullable":
      return zodOf(shape.of)[shape.kind]();
    case "default":
      return zodOf(shape.of).default(shape.fallback);
    case "fallback":
      return zodOf(shape.of).catch(shape.fallback);
    case "object": {
      const members = Object.fromEntries(Object.entries(shape.members).map(([name, one]) => [name, zodOf(one)]));
      return shape.isStrict ? z.strictObject(members) : z.object(members);
    }
    case "union":
      return shape.isDiscriminated
        ? z.discriminatedUnion("tag", shape.branches.map(zodOf))
        : z.union(shape.branches.map(zodOf));
  }
}

/** Words and digits have no quotes, as people write them. */
function yamlOf(value: unknown, indent = "\n"): string {
  if (typeof value === "string" && /^(?!null$)[\w.]+$/.test(value)) return value;
  const members = typeof value === "object" && !Array.isArray(value) ? Object.entries(value ?? {}) : [];
  if (members.length === 0) return JSON.stringify(value);
  return members.map(([name, member]) => `${indent}${name}: ${yamlOf(member, `${indent}  `)}`).join("");
}

test("the typed read returns a generated object that was applied, directly or as YAML", () =>
  withClient(async (client) => {
    const property = fc.property(configurations, fc.boolean(), async ({ shape, value }, isYaml) => {
      await (isYaml
        ? applyFile(client, yamlOf(value))
        : client.apply("app/", value, { allowEmpty: true, allowShrink: true }));
      const schema = zodOf(shape);
      expect(await get(client, schema)).toEqual(value);
      expect(await get(client, undeclared(schema))).toEqual(value);
    });
    await fc.assert(property, { seed: 1, numRuns: 200, plugins: [fc.unbiased()] });
  }));

test("the typed read returns generated records whose names have slashes, and ignores unknown members", () =>
  withClient(async (client) => {
    const property = fc.property(configurationsWithSlashes, async ({ shape, value }) => {
      await client.apply("app/", value, { allowShrink: true });
      const schema = zodOf(shape);
      for (const form of [schema, undeclared(schema)]) expect(await get(client, form)).toEqual(schema.parse(value));
    });
    await fc.assert(property, { seed: 1, numRuns: 100, plugins: [fc.unbiased()] });
  }));
