/** Messages as JSON, as the gateway of etcd has them: names as in the API, bytes in base64, 64-bit numbers as texts. */
import { emptyValue, type Fields, type MessageOf, type MessageType, type NamedField } from "./schema.ts";

/** A text that stands for no message of the wanted type. */
export class JsonMessageError extends Error {
  override readonly name = "JsonMessageError";
}

/** Takes names in camelCase as well, numbers as texts, and base64 of either alphabet. Throws {@link JsonMessageError}. */
export function messageOfJson<F extends Fields>(type: MessageType<F>, json: unknown): MessageOf<MessageType<F>> {
  return fromJson(type, json) as MessageOf<MessageType<F>>;
}

function fromJson(type: MessageType<Fields>, json: unknown): Record<string, unknown> {
  if (typeof json !== "object" || json === null || Array.isArray(json))
    throw new JsonMessageError("json: cannot unmarshal a value that is no object into a message");
  const found: Record<string, unknown> = {};
  for (const field of type.list) found[field.name] = emptyValue(field);
  for (const [name, value] of Object.entries(json)) {
    const field = type.list.find((other) => other.name === name || camelCase(other.name) === name);
    if (field === undefined || value === null) continue; // clients of a newer etcd send more than there is here
    if (!field.isRepeated) found[field.name] = valueOfJson(field, value);
    else if (Array.isArray(value)) found[field.name] = value.map((item) => valueOfJson(field, item));
    else throw wrong(field, value);
  }
  return found;
}

function valueOfJson(field: NamedField, value: unknown): unknown {
  switch (field.kind) {
    case "bytes":
      if (typeof value !== "string" || !/^[A-Za-z0-9+/_-]*={0,2}$/.test(value)) throw wrong(field, value);
      return new Uint8Array(Buffer.from(value, "base64"));
    case "string":
      if (typeof value !== "string") throw wrong(field, value);
      return value;
    case "bool":
      if (typeof value !== "boolean") throw wrong(field, value);
      return value;
    case "enum": {
      const number = typeof value === "string" ? field.names.indexOf(value) : value;
      if (typeof number !== "number" || !Number.isInteger(number) || number < 0) throw wrong(field, value);
      return number;
    }
    case "message":
      return field.message === null ? null : fromJson(field.message(), value);
    default:
      return integer(field, value);
  }
}

function integer(field: NamedField, value: unknown): number | bigint {
  const text = typeof value === "string" || typeof value === "number" ? String(value) : "";
  if (!/^-?\d{1,20}$/.test(text)) throw wrong(field, value);
  const number = Number(text);
  if (Number.isSafeInteger(number)) return number;
  return field.kind === "id" ? BigInt(text) : number > 0 ? Number.MAX_SAFE_INTEGER : Number.MIN_SAFE_INTEGER;
}

function wrong({ name }: NamedField, value: unknown): JsonMessageError {
  return new JsonMessageError(`invalid value for field ${name}: ${JSON.stringify(value).slice(0, 100)}`);
}

/** What holds nothing is left out. */
export function jsonOfMessage<F extends Fields>(
  type: MessageType<F>,
  message: Partial<MessageOf<MessageType<F>>>,
): Record<string, unknown> {
  const values: Readonly<Record<string, unknown>> = message;
  const json: Record<string, unknown> = {};
  for (const field of type.list) {
    const value = values[field.name];
    if (value === undefined || value === null || value === 0 || value === false || value === "") continue;
    if (value instanceof Uint8Array && value.length === 0) continue;
    if (!field.isRepeated) json[field.name] = jsonOfValue(field, value);
    else if ((value as readonly unknown[]).length > 0)
      json[field.name] = (value as readonly unknown[]).map((item) => jsonOfValue(field, item));
  }
  return json;
}

function jsonOfValue(field: NamedField, value: unknown): unknown {
  switch (field.kind) {
    case "bytes":
      return Buffer.from(value as Uint8Array).toString("base64");
    case "int64":
    case "id":
      return String(value);
    case "enum":
      return field.names[value as number] ?? value;
    case "message":
      return field.message === null ? null : jsonOfMessage(field.message(), value as Record<string, unknown>);
    default:
      return value;
  }
}

function camelCase(name: string): string {
  return name.replaceAll(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}
