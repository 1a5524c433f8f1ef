/** Compares a response with the fields that the reference expects of it. */

/** An object may have more fields than expected. A function is a predicate. An id may be a number or a bigint. */
export function matches(expected: unknown, actual: unknown): boolean {
  if (typeof expected === "function") return (expected as (value: unknown) => boolean)(actual);
  if (typeof expected === "bigint") return String(expected) === String(actual);
  if (typeof expected !== "object" || expected === null) return expected === actual;
  if (expected instanceof Uint8Array) return actual instanceof Uint8Array && Buffer.compare(expected, actual) === 0;
  if (Array.isArray(expected))
    return (
      Array.isArray(actual) &&
      actual.length === expected.length &&
      expected.every((one, at) => matches(one, actual[at]))
    );
  if (typeof actual !== "object" || actual === null) return false;
  return Object.entries(expected).every(([name, value]) => matches(value, (actual as Record<string, unknown>)[name]));
}

export function oneOf(...alternatives: readonly unknown[]): (actual: unknown) => boolean {
  return Object.assign((actual: unknown) => alternatives.some((one) => matches(one, actual)), { alternatives });
}

/** A request or response in one line, for traces and messages. */
export function show(value: unknown): string {
  if (typeof value === "function") return "alternatives" in value ? `one of ${show(value.alternatives)}` : "…";
  if (typeof value === "string") return JSON.stringify(value.slice(0, 200));
  if (value instanceof Uint8Array) return show(Buffer.from(value.subarray(0, 16)).toString("latin1"));
  if (value instanceof Date) return value.toISOString();
  if (Array.isArray(value)) return `[${value.map(show).join(", ")}]`;
  if (typeof value !== "object" || value === null) return String(value);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined && field !== null);
  return `{${fields.map(([name, field]) => `${name}: ${show(field)}`).join(", ")}}`;
}
