/** The types of event fields (`facts`), with their descriptions for the manual and OpenAPI. */

/** One field of an event. `Value` is a phantom type that gives the field's TypeScript type. */
export interface Fact<Value> {
  readonly type: "integer" | "number" | "boolean" | "string" | "integers";
  readonly description: string;
  /** Whether it may be null. */
  readonly nullable?: true;
  /** The allowed values of a string. */
  readonly choices?: readonly string[];
  readonly value?: Value;
}

export type Facts = Readonly<Record<string, Fact<unknown>>>;

/** The values of an event's fields. */
export type ValuesOf<F extends Facts> = {
  readonly [Name in keyof F]: F[Name] extends Fact<infer Value> ? Value : never;
};

/** A kind of event: its fields, and a description whose implied subject is the node. */
export interface Kind<F extends Facts> {
  /** One line for the manual: when it happens. */
  readonly description: string;
  readonly facts: F;
  readonly text: (facts: ValuesOf<F>, at: { readonly term: number }) => string;
  /** Whether the event is emitted per entry, which means thousands per second under load. */
  readonly isPerEntry?: true;
}

/** Infers the parameter types of a kind's description from its fields. */
export function kind<const F extends Facts>(definition: Kind<F>): Kind<F> {
  return definition;
}

export const integer = (description: string): Fact<number> => ({ type: "integer", description });
export const integers = (description: string): Fact<readonly number[]> => ({ type: "integers", description });
export const flag = (description: string): Fact<boolean> => ({ type: "boolean", description });
export const string = (description: string): Fact<string> => ({ type: "string", description });
/** Milliseconds may have a fraction. */
export const millis = (description: string): Fact<number> => ({ type: "number", description });
/** An integer or null. */
export const integerOrNull = (description: string): Fact<number | null> => ({
  type: "integer",
  description,
  nullable: true,
});

export function choice<const C extends string>(description: string, choices: readonly C[]): Fact<C> {
  return { type: "string", description, choices };
}
