/** Exhaustive tables for tests. */

/** Every way to choose one value for each field. */
export function combinations<T>(choices: { readonly [Field in keyof T]: readonly T[Field][] }): readonly T[] {
  return Object.entries(choices).reduce(
    (rows, [field, values]) => rows.flatMap((row) => values.map((value) => ({ ...row, [field]: value }))),
    [{}],
  );
}
