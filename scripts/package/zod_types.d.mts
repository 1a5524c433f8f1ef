/**
 * Stands in for zod in the package's declarations, which derive the types of the HTTP API from its schemas. Each type
 * here has only the output of its namesake. test/long/package_contents.ts compares the results with those of zod.
 */
export declare namespace z {
  interface ZodType<Output = unknown, _Input = unknown, _Internals = unknown> {
    readonly output: Output;
  }
  type output<Schema> = Schema extends ZodType<infer Output> ? Output : never;
  type infer<Schema> = output<Schema>;

  type ZodBoolean = ZodType<boolean>;
  type ZodInt = ZodType<number>;
  type ZodNumber = ZodType<number>;
  type ZodString = ZodType<string>;
  type ZodISODateTime = ZodType<string>;
  type ZodUnknown = ZodType;
  type ZodLiteral<Value> = ZodType<Value>;
  type ZodEnum<Values> = ZodType<Values[keyof Values]>;
  type ZodArray<Item> = ZodType<output<Item>[]>;
  type ZodRecord<_Key, Value> = ZodType<Record<string, output<Value>>>;
  type ZodUnion<Options extends readonly unknown[]> = ZodType<output<Options[number]>>;
  type ZodNullable<Inner> = ZodType<output<Inner> | null>;
  type ZodReadonly<Inner> = ZodType<Readonly<output<Inner>>>;
  type ZodOptional<Inner> = ZodType<output<Inner> | undefined> & Optional;
  type ZodRawShape = Readonly<Record<string, ZodType>>;
  type ZodObject<Shape, Others> = ZodType<ObjectOf<Shape, Others>>;

  namespace core {
    type $ZodType<Output, _Input, _Internals> = ZodType<Output>;
    type $ZodTypeInternals<_Output, _Input> = unknown;
    type $loose = Record<string, unknown>;
    type $strict = unknown;
    type $strip = unknown;
  }
}

interface Optional {
  readonly isOptional: true;
}

type ObjectOf<Shape, Others> = string extends keyof Shape
  ? Record<string, z.output<Shape[keyof Shape]>>
  : Flat<
      { [Key in keyof Shape as Shape[Key] extends Optional ? never : Key]: z.output<Shape[Key]> } & {
        [Key in keyof Shape as Shape[Key] extends Optional ? Key : never]?: z.output<Shape[Key]>;
      } & Others
    >;

type Flat<T> = { [Key in keyof T]: T[Key] };
