/** Generates configurations together with the shape of a schema that accepts them, for any schema library. */
import * as fc from "fast-check";

export type Shape =
  | { readonly kind: "string" | "number" | "boolean" | "unknown" }
  | { readonly kind: "literal"; readonly value: string | number | boolean }
  | { readonly kind: "list" | "record" | "optional" | "nullable"; readonly of: Shape }
  /** `fallback` replaces an invalid value, or as a default, a missing value. */
  | { readonly kind: "fallback" | "default"; readonly of: Shape; readonly fallback: unknown }
  | { readonly kind: "object"; readonly members: Readonly<Record<string, Shape>>; readonly isStrict: boolean }
  /** Objects that differ in the literal `tag`. Only some unions tell the library about it. */
  | { readonly kind: "union"; readonly branches: readonly Shape[]; readonly isDiscriminated: boolean };

const spellings = '01234 123456 4 -0 1.10 1e3 0x1F true false True null ~ .inf [1] [] {} {"a":1} 2027-01-05 db1 é';
export const texts = fc.constantFrom("", " 4", "12345678901234567890", ...spellings.split(" "));
const numbers = fc.oneof(fc.integer({ min: -3, max: 70_000 }), fc.constantFrom(0.5, 1e21, 1e-7, 2 ** 53));
const names = fc.constantFrom("a", "b", "port", "0", "x.y", "ü");

const scalars: fc.Arbitrary<Shape> = fc.constantFrom({ kind: "string" }, { kind: "number" }, { kind: "boolean" });
const fallbacks = { string: "fallback", number: -99, boolean: true };
const leaves: fc.Arbitrary<Shape> = fc.oneof(
  scalars,
  scalars.map((of) => ({ kind: "fallback", of, fallback: fallbacks[of.kind] }) as const),
  fc.oneof(texts, fc.nat(9), fc.boolean()).map((value) => ({ kind: "literal", value }) as const),
);

function objects(depth: number): fc.Arbitrary<Shape> {
  const member = fc.oneof(
    { arbitrary: shapes(depth - 1), weight: 4 },
    fc.record({ kind: fc.constantFrom("optional", "nullable"), of: scalars }),
  );
  const members = fc.dictionary(names, member, { maxKeys: 4, noNullPrototype: true });
  return fc.record({ kind: fc.constant("object"), members, isStrict: fc.boolean() });
}

function shapes(depth: number): fc.Arbitrary<Shape> {
  if (depth <= 0) return leaves;
  const tags = fc.constantFrom([true, false], [1, 2], ["1", "2"], ["s3", "disk"]);
  const unions = fc.tuple(tags, objects(depth), objects(depth), fc.boolean()).map(([values, ...rest]) => ({
    kind: "union",
    isDiscriminated: rest[2],
    branches: values.map((value, at) => ({
      ...rest[at],
      members: { tag: { kind: "literal", value }, ...rest[at].members },
    })),
  }));
  const collections = fc.record({ kind: fc.constantFrom("list", "record"), of: shapes(depth - 1) });
  return fc.oneof({ arbitrary: leaves, weight: 2 }, objects(depth), collections, unions);
}

function valuesOf(shape: Shape): fc.Arbitrary<unknown> {
  switch (shape.kind) {
    case "string":
      return texts;
    case "number":
      return numbers;
    case "boolean":
      return fc.boolean();
    case "literal":
      return fc.constant(shape.value);
    case "list":
      return fc.array(valuesOf(shape.of), { maxLength: 3 });
    case "record":
      return fc.dictionary(names, valuesOf(shape.of), { maxKeys: 3, noNullPrototype: true });
    case "nullable":
      return fc.option(valuesOf(shape.of), { freq: 2 });
    case "optional":
    case "fallback":
    case "default":
      return valuesOf(shape.of);
    case "union":
      return fc.oneof(...shape.branches.map(valuesOf));
    case "object": {
      const members = Object.entries(shape.members);
      const requiredKeys = members.flatMap(([name, { kind }]) => (kind === "optional" ? [] : name));
      const values = Object.fromEntries(members.map(([name, member]) => [name, valuesOf(member)]));
      return fc.record(values, { requiredKeys, noNullPrototype: true });
    }
  }
}

/** An apply that records no types stores nothing for a folder of nulls, so no schema could restore such an entry of a record. */
function losesEntry(shape: Shape, value: unknown): boolean {
  if (shape.kind === "union")
    return shape.branches.some((one) => one.members.tag.value === value.tag && losesEntry(one, value));
  if (shape.kind === "object") return Object.entries(value).some(([name, one]) => losesEntry(shape.members[name], one));
  return shape.kind === "record" && Object.values(value).some((one) => hasOnlyNulls(one) || losesEntry(shape.of, one));
}

function hasOnlyNulls(value: unknown): boolean {
  if (typeof value !== "object" || Array.isArray(value)) return false;
  return value === null || (Object.keys(value).length > 0 && Object.values(value).every(hasOnlyNulls));
}

export const configurations: fc.Arbitrary<{ readonly shape: Shape; readonly value: object }> = objects(3)
  .chain((shape) => valuesOf(shape).map((value) => ({ shape, value: value as object })))
  .filter(({ shape, value }) => !losesEntry(shape, value));

const paths =
  "/ /api /api/ /api/v2 /api/v2/users /api/port acme acme/web acme/api 10.0.0.0/8 https://a.io https://a.io/x";
const namesWithSlashes = fc.constantFrom(...paths.split(" "));

/** The objects in a record. No name in `paths` ends with the name of a folder, which would be ambiguous. */
function entries(depth: number): fc.Arbitrary<Shape> {
  const scalar = fc.oneof(
    scalars,
    scalars.map((of) => ({ kind: "optional", of })),
    scalars.map((of) => ({ kind: "default", of, fallback: fallbacks[of.kind] })),
  );
  const folders = depth > 0 ? { tls: entries(0), paths: recordsWithSlashes(depth - 1) } : {};
  const members = fc.record({ port: scalar, host: scalar, ...folders }, { requiredKeys: ["port"] });
  return fc.record({ kind: fc.constant("object"), members, isStrict: fc.boolean() });
}

function recordsWithSlashes(depth: number): fc.Arbitrary<Shape> {
  return fc.record({ kind: fc.constant("record"), of: fc.oneof(scalars, { arbitrary: entries(depth), weight: 4 }) });
}

/** An object has a known key, or else its name would be ambiguous. Unless it is strict, it also has the members `newer`. */
function valuesWithSlashes(shape: Shape, newer: object): fc.Arbitrary<unknown> {
  if (shape.kind === "record")
    return fc.dictionary(namesWithSlashes, valuesWithSlashes(shape.of, newer), { minKeys: 1, maxKeys: 5 });
  if (shape.kind !== "object") return valuesOf(shape);
  const members = Object.entries(shape.members);
  const known = Object.fromEntries(members.map(([name, member]) => [name, valuesWithSlashes(member, newer)]));
  const required = members.flatMap(([name, { kind }]) => (kind === "optional" || kind === "default" ? [] : name));
  return fc
    .record(known, { requiredKeys: required })
    .filter((value) => members.some(([name]) => name in value))
    .map((value) => (shape.isStrict ? value : { ...value, ...newer }));
}

const newerMembers = fc.constantFrom({}, { weight: 1 }, { retry: { backoff: { max: 2 } } });

export const configurationsWithSlashes: typeof configurations = recordsWithSlashes(1)
  .map((routes): Shape => ({ kind: "object", members: { routes }, isStrict: true }))
  .chain((shape) =>
    newerMembers
      .chain((newer) => valuesWithSlashes(shape, newer))
      .map((value) => ({ shape, value: structuredClone(value) as object })),
  );
