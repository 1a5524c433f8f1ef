/** Describes protobuf messages as field tables, from which their types, encoding and JSON are derived. */

export type FieldKind = "bytes" | "string" | "bool" | "int64" | "uint32" | "id" | "unsignedId" | "enum" | "message";

/** `T` is the type of the value. An absent field is `null` for a message, and otherwise zero, false or empty. */
export interface Field<T> {
  readonly number: number;
  readonly kind: FieldKind;
  readonly isRepeated: boolean;
  /** The names of an enum's values, starting at 0. */
  readonly names: readonly string[];
  /** The type of a message field. It is a function, so that messages can be recursive. */
  readonly message: (() => MessageType<Fields>) | null;
  /** Never set. It only carries the type. */
  readonly type?: T;
}

export type Fields = Readonly<Record<string, Field<unknown>>>;

export interface MessageType<F extends Fields> {
  readonly fields: F;
  readonly byNumber: readonly (NamedField | undefined)[];
  readonly list: readonly NamedField[];
}

export interface NamedField extends Field<unknown> {
  readonly name: string;
}

export type MessageOf<M> =
  M extends MessageType<infer F> ? { readonly [K in keyof F]: F[K] extends Field<infer T> ? T : never } : never;

/** Only ids can exceed ±2^53, and are then a bigint. */
export type Id = number | bigint;

/** Field names must match the API, because JSON uses them too. */
export function message<F extends Fields>(fields: F): MessageType<F> {
  const list = Object.entries(fields).map(([name, field]): NamedField => ({ ...field, name }));
  const byNumber: (NamedField | undefined)[] = [];
  for (const field of list) byNumber[field.number] = field;
  return { fields, list: list.sort((a, b) => a.number - b.number), byNumber };
}

export const bytes = (number: number): Field<Uint8Array> => scalar(number, "bytes");
export const string = (number: number): Field<string> => scalar(number, "string");
export const bool = (number: number): Field<boolean> => scalar(number, "bool");
/** Numbers beyond ±2^53 are clamped to the safe integer range. */
export const int64 = (number: number): Field<number> => scalar(number, "int64");
export const uint32 = (number: number): Field<number> => scalar(number, "uint32");
export const id = (number: number): Field<Id> => scalar(number, "id");
export const unsignedId = (number: number): Field<Id> => scalar(number, "unsignedId");
export const enumeration = (number: number, names: readonly string[]): Field<number> => ({
  ...scalar<number>(number, "enum"),
  names,
});

export function one<F extends Fields>(
  number: number,
  type: () => MessageType<F>,
): Field<MessageOf<MessageType<F>> | null> {
  return { ...scalar(number, "message"), message: type };
}

export function many<T>(field: Field<T>): Field<readonly NonNullable<T>[]> {
  const { number, kind, names, message: type } = field;
  return { number, kind, names, message: type, isRepeated: true };
}

function scalar<T>(number: number, kind: FieldKind): Field<T> {
  return { number, kind, isRepeated: false, names: [], message: null };
}

const noBytes = new Uint8Array(0);

/** The default value of an absent field. */
export function emptyValue({ isRepeated, kind }: Pick<NamedField, "isRepeated" | "kind">): unknown {
  if (isRepeated) return [];
  switch (kind) {
    case "bytes":
      return noBytes;
    case "string":
      return "";
    case "bool":
      return false;
    case "message":
      return null;
    default:
      return 0;
  }
}
