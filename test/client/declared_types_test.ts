/** Text without a recorded type gets the type that its schema declares, or the read fails. */
import { expect, test } from "bun:test";
import * as v from "valibot";
import { z } from "zod";
import { type Schema, ValidationError } from "../../src/connect.ts";
import { rejection } from "../helpers/errors.ts";
import { get, putTexts, withClient } from "../runtime/client/typed_reads.ts";
import type { Shape } from "./generated_objects.ts";
import { libraries } from "./schema_libraries.ts";

const members = { debug: z.coerce.boolean(), port: z.number().catch(80) };
const url = () => z.url().optional().meta({ id: "Url" });
const missing = (): never => {
  throw new Error("set the port");
};

const schemas: Readonly<Record<string, Schema>> = {
  "a bigint example": z.object({
    ...members,
    max: z
      .bigint()
      .optional()
      .meta({ examples: [1n] }),
  }),
  "a repeated id": z.object({ ...members, a: url(), b: url() }),
  "a default that throws": z.object({ ...members, port: members.port.default(missing) }),
  "no converter, as in zod Mini": new z.core.$ZodObject({ type: "object", shape: members }),
  "a lazy member of Valibot": v.object({
    debug: v.boolean(),
    port: v.fallback(
      v.lazy(() => v.number()),
      80,
    ),
  }),
};

for (const [title, schema] of Object.entries(schemas))
  test(`text is converted for a schema with ${title}`, () =>
    withClient(async (client) => {
      await putTexts(client, { debug: "false", port: "8080" });
      expect(await get(client, schema)).toEqual({ debug: false, port: 8080 });
    }));

const number: Shape = { kind: "number" };
const objectOf = (members: Record<string, Shape>): Shape => ({ kind: "object", members, isStrict: true });

for (const [library, schemaOf] of Object.entries(libraries)) {
  test(`a null gets the default of ${library}, unless null is declared`, () =>
    withClient(async (client) => {
      await client.apply("app/", { a: null, b: null, c: 1, old: null });
      const a: Shape = { kind: "default", of: number, fallback: 30 };
      const schema = schemaOf(objectOf({ a, b: { ...a, of: { kind: "nullable", of: number } }, c: number }));
      expect(await get(client, schema)).toEqual({ a: 30, b: null, c: 1 });
    }));

  test(`a required mapping of ${library} without keys is empty, with and without recorded types`, () =>
    withClient(async (client) => {
      const record: Shape = { kind: "record", of: number };
      const db = objectOf({ limits: record, port: { kind: "default", of: number, fallback: 80 } });
      const schema = schemaOf(objectOf({ size: number, record, db, other: { kind: "optional", of: record } }));
      const expected = { size: 4, record: {}, db: { limits: {}, port: 80 } };
      await putTexts(client, { size: "4" });
      expect(await get(client, schema)).toEqual(expected);
      await client.apply("app/", { size: 4, record: null });
      expect(await get(client, schema)).toEqual(expected);
    }));
}

test("a mapping without keys gets its fallback", () =>
  withClient(async (client) => {
    for (const schema of [
      z.object({ limits: z.record(z.string(), z.number()).catch({ a: 1 }) }),
      v.object({ limits: v.fallback(v.record(v.string(), v.number()), { a: 1 }) }),
    ])
      expect(await get(client, schema)).toEqual({ limits: { a: 1 } });
  }));

test("a coercion with a fallback gives the fallback for a value that spells no declared type", () =>
  withClient(async (client) => {
    const port = z.coerce.number();
    const schemas = [
      z.object({ port: port.catch(80) }),
      z.object({ port: port.nullable().catch(80).optional() }),
      z.object({ port }).catch({ port: 80 }),
      v.object({ port: v.fallback(v.pipe(v.unknown(), v.toNumber()), 80) }),
    ];
    for (const value of ["auto", " ", true, [1], { a: 1 }, "81"]) {
      await client.apply("app/", { port: value });
      for (const schema of schemas) expect(await get(client, schema)).toEqual({ port: value === "81" ? 81 : 80 });
    }
    await client.apply("app/", { on: "disabled" });
    const neverFails = z.object({ on: z.coerce.boolean().catch(false) });
    expect((await rejection(get(client, neverFails))).message).toContain("would coerce");
  }));

test("a conversion of Valibot from any type gets the value that the text spells, or the read fails", () =>
  withClient(async (client) => {
    const flag = v.pipe(v.unknown(), v.toBoolean());
    const schema = v.object({
      a: flag,
      b: v.optional(v.pipe(flag, v.boolean())),
      c: v.pipe(v.any(), v.description("c"), v.toBoolean()),
      d: v.pipe(v.unknown(), v.toNumber()),
      e: v.pipe(v.unknown(), v.transform(String), v.toBoolean()),
    });
    await putTexts(client, { a: "false", b: "0", c: "false", d: "4", e: "any text" });
    expect(await get(client, schema)).toEqual({ a: false, b: false, c: false, d: 4, e: true });
    await client.put("app/a", "disabled");
    expect((await rejection(get(client, schema))).message).toMatch(/app\/a: .*would coerce/);
  }));

test("text is converted at any depth of a schema that contains itself, or that has no end", () =>
  withClient(async (client) => {
    const cyclic: z.ZodType = z.object({
      port: members.port,
      get next() {
        return cyclic.optional();
      },
    });
    const endless = (): z.ZodType => z.object({ port: members.port, next: z.lazy(endless).optional() });
    const valibot = (): v.GenericSchema => v.object({ port: v.number(), next: v.optional(v.lazy(valibot)) });
    await putTexts(client, { port: "1", "next/port": "2", "next/next/port": "3" });
    for (const schema of [cyclic, endless(), valibot()])
      expect(await get(client, schema)).toEqual({ port: 1, next: { port: 2, next: { port: 3 } } });
  }));

test("each branch of an intersection with a union has the members of both sides", () =>
  withClient(async (client) => {
    const branches = z.union([
      z.object({ kind: z.literal("a"), id: z.string() }),
      z.object({ kind: z.literal("b"), id: z.number() }),
    ]);
    await putTexts(client, { kind: "b", id: "7" });
    const schema = z.object({ dsn: z.string().nullable() }).and(branches);
    expect(await get(client, schema)).toEqual({ dsn: null, kind: "b", id: 7 });
  }));

test("a failed conversion to JSON Schema rejects the keys without a recorded type, and no others", () =>
  withClient(async (client) => {
    const { validate } = z.object({ ...members, tls: z.object({ on: z.coerce.boolean() }).optional() })["~standard"];
    const schema = { "~standard": { validate, jsonSchema: { input: missing } } };
    await client.apply("app/", { debug: false, port: 8080, host: "db1" });
    expect(await get(client, schema)).toEqual({ debug: false, port: 8080 });
    await client.put("app/tls/on", "false");
    const error = await rejection(get(client, schema));
    expect(error).toBeInstanceOf(ValidationError);
    expect(error.message).toMatch(/app\/tls\/on: the key has no recorded type.*failed: set the port$/);
  }));
