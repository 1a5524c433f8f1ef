/** Runtime checks of the library's arguments, for callers in JavaScript and for values that TypeScript cannot see. */
import { nearest } from "../lib/suggestion.ts";
import { invalidCall } from "./outcomes.ts";

/** A `typeof` name, "array", "signal", a list of allowed strings, or "checked" for a value that its consumer checks. */
type FieldType =
  | "boolean"
  | "number"
  | "string"
  | "function"
  | "object"
  | "array"
  | "signal"
  | "checked"
  | readonly string[];
export type Shape = Readonly<Record<string, FieldType>>;

/** Every call accepts `consistency`, so that one options object can serve reads and writes. */
const call = { timeoutMs: "number", signal: "signal", consistency: ["linearizable", "lease", "stale"] } as const;

/** The options of each kind of call. */
export const shapes = {
  call,
  admin: { timeoutMs: "number" },
  memberChange: { timeoutMs: "number", plan: "boolean" },
  connect: {
    endpoints: "array",
    tls: "object",
    credentials: "object",
    space: "string",
    timeoutMs: "number",
    repeatUnknown: "boolean",
  },
  tls: { ca: "checked", cert: "checked", key: "checked", mode: "checked", clientCertificates: "checked" },
  put: { ...call, ifAbsent: "boolean", ifRevision: "number", lease: "number", ttlMs: "number" },
  delete: { ...call, ifRevision: "number" },
  read: { ...call, revision: "number", limit: "number", keysOnly: "boolean" },
  history: { ...call, below: "number", limit: "number" },
  watch: {
    ...call,
    from: "number",
    initial: "boolean",
    previous: "boolean",
    only: ["put", "delete"],
    progress: "boolean",
  },
  lock: { ...call, ttlMs: "number", holders: "number", value: "checked", onRenewed: "function" },
  campaign: { ...call, ttlMs: "number" },
  grant: { ...call, ttlMs: "number", id: "number" },
  keepAlive: { ...call, onRenewed: "function" },
  leases: { ...call, start: "checked", after: "number", limit: "number" },
} as const satisfies Readonly<Record<string, Shape>>;

/** Throws INVALID_REQUEST unless `value` is an object whose fields are all in `shape`. `what` names it in the message. */
export function checkFields(value: unknown, shape: Shape, what: string): void {
  if (typeName(value) !== "object") throw wrongType(what, "an object", value);
  const fields = value as Readonly<Record<string, unknown>>;
  for (const name in fields) {
    const type = Object.hasOwn(shape, name) ? shape[name] : undefined;
    if (type === undefined) throw unknownField(name, Object.keys(shape), what);
    const field = fields[name];
    if (field === undefined || type === "checked") continue;
    if (typeof type !== "string") {
      if (!type.some((word) => word === field))
        throw invalidCall(`Invalid ${what}: ${name} must be one of ${type.join(", ")}`);
    } else if (type === "signal") {
      if (field !== null && typeof (field as Partial<AbortSignal>).addEventListener !== "function")
        throw invalidCall(`Invalid ${what}: ${name} must be an AbortSignal, got ${typeName(field)}`);
    } else if (type === "array" ? !Array.isArray(field) : typeof field !== type) {
      throw invalidCall(`Invalid ${what}: ${name} must be of type ${type}, got ${typeName(field)}`);
    }
  }
}

/** The one field of `names` that `value` has. Throws INVALID_REQUEST if it has none or several. */
export function onlyField<Name extends string>(value: object, names: readonly Name[], what: string): Name {
  const [name, ...others] = names.filter((each) => each in value);
  if (name !== undefined && others.length === 0) return name;
  throw invalidCall(`Invalid ${what}: expected exactly one of ${names.join(", ")}`);
}

/** The error for an argument of the wrong type. */
export function wrongType(what: string, expected: string, value: unknown): Error {
  return invalidCall(`Invalid ${what}: expected ${expected}, got ${typeName(value)}`);
}

function unknownField(name: string, known: readonly string[], what: string): Error {
  const start = name.replaceAll("_", "").toLowerCase();
  const similar =
    known.find((each) => each.toLowerCase().startsWith(start)) ?? (name.length > 3 ? nearest(name, known) : null);
  const hint = similar === null ? `expected ${known.join(", ")}` : `did you mean ${similar}?`;
  return invalidCall(`Invalid ${what}: unknown field ${JSON.stringify(name)}; ${hint}`);
}

/** Unlike `typeof`, distinguishes null, arrays, promises and other built-in classes from plain objects. */
export function typeName(value: unknown): string {
  if (typeof value !== "object") return typeof value;
  if (value === null) return "null";
  const tag = Object.prototype.toString.call(value);
  return tag === "[object Object]" ? "object" : tag.slice(8, -1);
}
