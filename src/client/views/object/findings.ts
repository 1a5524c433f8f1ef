/**
 * Assigns the issues of a schema to the parts of a tree, and words them without values. Standard Schema defines only the
 * message and the path of an issue. The other fields are those of zod, Valibot and ArkType, and any of them may be absent.
 */
import { isRecord } from "../../../lib/json.ts";
import { displayKey } from "../../../lib/key_text.ts";
import { bytesOf } from "../../keys/key_value.ts";
import { type SchemaIssue, namesOf, ValidationError } from "../codec.ts";
import { distinctiveLengthMin, quotedValuesOf, withoutValues } from "../quoted_values.ts";
import { addMissingPart, type Part, partsBelow } from "./parts.ts";

/** The result of one validation. */
export type Outcome<Output> =
  | { readonly ok: true; readonly value: Output }
  | { readonly ok: false; readonly findings: readonly Finding[]; readonly hasThrown: boolean };

/** An issue, and the part that it concerns. */
export interface Finding {
  readonly issue: DetailedIssue;
  readonly part: Part;
  /** The part whose member `part` is; null if the issue has no path. */
  readonly parent: Part | null;
  /** The schema accepted the type, and a constraint or a refinement failed. */
  readonly isConstraint: boolean;
  /** If the part failed a union: the findings in all of its branches, at any depth. */
  readonly branches: readonly Finding[];
}

interface DetailedIssue extends SchemaIssue {
  readonly code?: unknown;
  readonly kind?: unknown;
  /** In Valibot: the type that the schema wants, and the value or name that it has checked. */
  readonly expected?: unknown;
  readonly input?: unknown;
  /** The issues of a union's branches: in Valibot; in zod 4, by branch, and in ArkType; in zod 3. */
  readonly issues?: unknown;
  readonly errors?: unknown;
  readonly unionErrors?: unknown;
  /** The unknown members of a strict object, which zod reports at the object. */
  readonly keys?: unknown;
}

const constraintCodes: ReadonlySet<unknown> = new Set(
  "custom predicate too_small too_big not_multiple_of invalid_format invalid_string unrecognized_keys".split(" "),
);

/** Adds a part to the tree if the issue concerns a missing member. `base` is the part at which the issue's path begins. */
export function findingOf(issue: DetailedIssue, root: Part, base = root): Finding {
  const names = namesOf(issue);
  const parent = names.length === 0 ? null : names.slice(0, -1).reduce(memberOf, base);
  const part = names.slice(-1).reduce(memberOf, parent ?? base);
  const errors = listOf(issue.errors);
  const relative = [...listOf(issue.issues), ...errors.flatMap(listOf)];
  const absolute = [
    ...errors,
    ...listOf(issue.unionErrors).flatMap((error) => (isRecord(error) ? error["issues"] : [])),
  ];
  // Such a member is a null that was added for another branch of a union.
  const added = listOf(issue.keys).filter((name) => {
    const member = part.chosen.members?.get(String(name));
    return member !== undefined && member.readings[0]?.value === undefined;
  });
  const branches = [
    ...added.map((name) => findingOf({ message: issue.message, path: [String(name)] }, root, part)),
    ...relative.filter(isIssue).map((inner) => findingOf(inner, root, part)),
    ...absolute.filter(isIssue).map((inner) => findingOf(inner, root)),
  ].flatMap((finding) => [finding, ...finding.branches]);
  return {
    issue,
    part,
    parent,
    isConstraint: issue.kind === "validation" || constraintCodes.has(issue.code),
    branches,
  };
}

function memberOf(part: Part, name: string): Part {
  const { members, value } = part.chosen;
  if (members === null) return part;
  return members.get(name) ?? (Array.isArray(value) ? part : addMissingPart(part, name));
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? Array.from(value) : []; // the methods of ArkType's subclass need its constructor
}

function isIssue(value: unknown): value is DetailedIssue {
  return isRecord(value) && "message" in value;
}

const listedIssuesMax = 10;

/** The error has the key of the first finding, and names the keys of the others. */
export function errorOf(findings: readonly Finding[], root: Part): ValidationError {
  // A refinement can quote any value of the object.
  const distinctive = textsOf(root).filter((text) => text.length >= distinctiveLengthMin);
  const lines = findings.slice(0, listedIssuesMax).map(({ issue, part, isConstraint }, at) => {
    const values = [...quotedValuesOf(issue), ...textsOf(part)];
    return [
      ...(at > 0 ? [displayKey(bytesOf(part.key))] : []),
      ...(part.jsonPath?.length ? [part.jsonPath.join(".")] : []),
      withoutValues(issue.message, isConstraint ? [...values, ...distinctive] : values),
    ].join(": ");
  });
  if (findings.length > lines.length) lines.push(`and ${findings.length - lines.length} more`);
  return new ValidationError(bytesOf((findings[0]?.part ?? root).key), lines.join("; "));
}

/** The ways in which a message may spell the values at and below `part`. */
function textsOf(part: Part): readonly string[] {
  const values = [part, ...partsBelow(part)].flatMap(({ readings }) => readings.map(({ value }) => value));
  return values.flatMap((value) => {
    if (typeof value === "string") return [value, JSON.stringify(value).slice(1, -1)];
    return typeof value === "number" || typeof value === "boolean" ? String(value) : [];
  });
}
