/** Words the issues of a schema with keys, and without values. */
import type { Leaf, Mapping } from "../../../lib/documents/document.ts";
import { readJsonText } from "../../../lib/text/json.ts";
import { displayKey } from "../../../lib/text/key_text.ts";
import { bytesOf } from "../../keys/key_value.ts";
import { namesOf, type SchemaIssue, ValidationError } from "../codec.ts";
import { distinctiveLengthMin, quotedValuesOf, withoutValues } from "../quoted_values.ts";
import type { Input } from "./input.ts";

const listedIssuesMax = 10;

/** The error has the key of the first issue, and names the keys of the others. */
export function errorOf(issues: readonly SchemaIssue[], prefix: string, input: Input): ValidationError {
  const distinctive = textsOf(input.document, input.value).filter((text) => text.length >= distinctiveLengthMin);
  let firstKey: string | undefined;
  const lines = Array.from(issues)
    .slice(0, listedIssuesMax)
    .map((issue, at) => {
      const names = namesOf(issue);
      let [node, value, depth]: [Mapping | Leaf | undefined, unknown, number] = [input.document, input.value, 0];
      for (const name of names) {
        if (node instanceof Map || node === undefined) [node, depth] = [node?.get(name), depth + 1];
        value = Object.hasOwn(Object(value) as object, name) ? Reflect.get(Object(value) as object, name) : undefined;
      }
      const key = prefix + names.slice(0, depth).join("/");
      firstKey ??= key;
      // Only an issue with a wrong type has `expected` in zod. Any other issue may come from a refinement, which can quote any value.
      const { expected, kind, code } = issue as { expected?: unknown; kind?: unknown; code?: unknown };
      const isMistyped = typeof expected === "string" && kind !== "validation" && code !== "predicate";
      const message = withoutValues(issue.message, [
        ...quotedValuesOf(issue),
        ...textsOf(node, value),
        ...(isMistyped ? [] : distinctive),
      ]);
      const advice = isMistyped && node !== undefined && !(node instanceof Map) ? adviceFor(node, value, expected) : "";
      return [at > 0 ? displayKey(bytesOf(key)) : "", names.slice(depth).join("."), message + advice]
        .filter(Boolean)
        .join(": ");
    });
  if (issues.length > lines.length) lines.push(`and ${issues.length - lines.length} more`);
  return new ValidationError(bytesOf(firstKey ?? prefix), lines.join("; "));
}

/** Throws for the first key whose text the schema might misread, because its library has failed to declare its types. */
export function rejectUntypedKeys(mapping: Mapping, failure: string): void {
  const problem = `the key has no recorded type, and the schema's conversion to JSON Schema failed: ${failure}`;
  for (const member of mapping.values()) {
    if (member instanceof Map) rejectUntypedKeys(member, failure);
    else if (member.type === "text") throw new ValidationError(bytesOf(member.key), problem);
  }
}

function adviceFor({ type, text }: Leaf, value: unknown, expected: string): string {
  if (/^(?:a )?string$/.test(expected) && type !== "text" && /number|bigint|boolean/.test(typeof value))
    return " (to apply it as a string, put quotes around the value in its file)";
  if (
    type === "text" &&
    value === text &&
    /number|boolean|array/i.test(expected) &&
    readJsonText(text).ok &&
    value !== ""
  )
    return " (the key has no recorded type, so the schema got text; apply it from YAML, JSON or TOML, or convert the text in the schema)";
  return "";
}

/** The ways in which a message may spell the values at and below a position. */
function textsOf(node: Mapping | Leaf | undefined, value: unknown): readonly string[] {
  const found = new Set<unknown>([node, value]);
  const texts: string[] = [];
  for (const one of found) {
    if (typeof one === "string") texts.push(one, JSON.stringify(one).slice(1, -1));
    else if (/number|bigint|boolean/.test(typeof one)) texts.push(String(one));
    else if (one instanceof Map)
      for (const member of (one as Mapping).values()) found.add(member instanceof Map ? member : member.text);
    else if (one === node) found.add((node as Leaf | undefined)?.text);
    else if (!ArrayBuffer.isView(one)) for (const member of Object.values(one ?? {})) found.add(member);
  }
  return texts;
}
