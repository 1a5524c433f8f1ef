/** Builds the schema of a generated shape with each of the common libraries. */
import { toStandardJsonSchema } from "@valibot/to-json-schema";
import { type } from "arktype";
import * as v from "valibot";
import { z } from "zod";
import type { Schema } from "../../src/connect.ts";
import type { Shape } from "./generated_objects.ts";

const mapMembers = (members: Readonly<Record<string, Shape>>, convert: (shape: Shape) => unknown) =>
  Object.fromEntries(Object.entries(members).map(([name, member]) => [name, convert(member)]));

function zodOf(shape: Shape): z.ZodType {
  switch (shape.kind) {
    case "string":
    case "number":
    case "boolean":
    case "unknown":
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
      const members = mapMembers(shape.members, zodOf);
      return shape.isStrict ? z.strictObject(members) : z.object(members);
    }
    case "union":
      return shape.isDiscriminated
        ? z.discriminatedUnion("tag", shape.branches.map(zodOf))
        : z.union(shape.branches.map(zodOf));
  }
}

function valibotOf(shape: Shape): v.GenericSchema {
  switch (shape.kind) {
    case "literal":
      return v.literal(shape.value);
    case "list":
      return v.array(valibotOf(shape.of));
    case "record":
      return v.record(v.string(), valibotOf(shape.of));
    case "optional":
    case "default":
      return v.optional(valibotOf(shape.of), shape.fallback);
    case "nullable":
      return v.nullable(valibotOf(shape.of));
    case "fallback":
      return v.fallback(valibotOf(shape.of), shape.fallback);
    case "object":
      return (shape.isStrict ? v.strictObject : v.object)(mapMembers(shape.members, valibotOf));
    case "union":
      return shape.isDiscriminated
        ? v.variant("tag", shape.branches.map(valibotOf))
        : v.union(shape.branches.map(valibotOf));
    default:
      return v[shape.kind]();
  }
}

/** ArkType has no fallbacks. */
function arkTypeOf(shape: Shape) {
  switch (shape.kind) {
    case "literal":
      return type.unit(shape.value);
    case "list":
      return arkTypeOf(shape.of).array();
    case "record":
      return type({ "[string]": arkTypeOf(shape.of) });
    case "optional":
      return arkTypeOf(shape.of).optional();
    case "default":
      return arkTypeOf(shape.of).default(shape.fallback);
    case "nullable":
      return arkTypeOf(shape.of).or("null");
    case "fallback":
      return arkTypeOf(shape.of);
    case "object":
      return type({ ...mapMembers(shape.members, arkTypeOf), "+": shape.isStrict ? "reject" : "ignore" });
    case "union":
      return type.or(...shape.branches.map(arkTypeOf));
    default:
      return type(shape.kind);
  }
}

export const libraries: Readonly<Record<string, (shape: Shape) => Schema>> = {
  zod: zodOf,
  valibot: valibotOf,
  "valibot with JSON Schema": (shape) => toStandardJsonSchema(valibotOf(shape)),
  arktype: arkTypeOf,
};
