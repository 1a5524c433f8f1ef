/**
 * Counts the work of built-in functions whose cost grows with their input. Those that take a callback need no counter,
 * because the callback has one. The weights are rough: they make a step cost the same order of time everywhere.
 */

type Sized = { readonly length?: number; readonly size?: number } | null | undefined;
type Cost = (self: Sized, args: readonly Sized[], result: Sized) => number;

/** Inserting into a hash table, or creating an object from JSON. */
const stepsPerEntry = 4;
/** Bytes for one step: parsed or converted as text, and copied or compared as memory. */
const bytesPerStep = { text: 16, memory: 128 };

export function countBuiltIns(count: (steps: number) => void): void {
  const meter = (owner: object, names: readonly string[], cost: Cost): void => {
    const methods = owner as Record<string, (...args: Sized[]) => Sized>;
    for (const name of names) {
      const original = methods[name];
      if (original === undefined) throw new Error(`there is no built-in function ${name}`);
      methods[name] = function (this: Sized, ...args) {
        const result = original.apply(this, args);
        count(Math.ceil(cost(this, args, result)));
        return result;
      };
    }
  };
  const { text, memory } = bytesPerStep;
  meter(Array.prototype, ["sort", "toSorted"], (self) => sizeOf(self) * Math.log2(sizeOf(self) + 1));
  meter(Array.prototype, ["join", "flat"], sizeOf);
  meter(Array.prototype, ["includes", "indexOf", "splice", "toSpliced", "with"], (self) => sizeOf(self) / 8);
  meter(Array.prototype, ["slice", "concat"], (_, __, result) => sizeOf(result) / 8);
  meter(Array, ["from"], (_, __, result) => sizeOf(result));
  meter(Object, ["keys", "values", "entries"], (_, __, result) => sizeOf(result));
  meter(JSON, ["parse"], (_, [source], result) => sizeOf(source) / text + stepsPerEntry * valuesIn(result));
  meter(JSON, ["stringify"], (_, [value], result) => sizeOf(result) / text + valuesIn(value));
  meter(TextDecoder.prototype, ["decode"], (_, [bytes]) => stepsPerEntry + sizeOf(bytes) / memory);
  meter(TextEncoder.prototype, ["encode"], (_, [source]) => stepsPerEntry + sizeOf(source) / memory);
  meter(Buffer, ["from", "concat"], (_, [source], result) =>
    source instanceof ArrayBuffer ? 1 : stepsPerEntry + sizeOf(result) / memory,
  );
  meter(Buffer, ["compare"], (_, [a, b]) => 1 + Math.min(sizeOf(a), sizeOf(b)) / memory);
  meter(Buffer.prototype as object, ["toString"], (_, __, result) => stepsPerEntry + sizeOf(result) / memory);
  const typedArray = Object.getPrototypeOf(Uint8Array.prototype) as object;
  meter(typedArray, ["set"], (_, [source]) => sizeOf(source) / memory);
  for (const name of ["Map", "Set"] as const) {
    const construct = (target: typeof Map, args: unknown[], newTarget: typeof Map): object => {
      const made = Reflect.construct(target, args, newTarget) as Map<unknown, unknown>;
      count(stepsPerEntry * made.size);
      return made;
    };
    Object.assign(globalThis, { [name]: new Proxy(globalThis[name] as typeof Map, { construct }) });
  }
}

function sizeOf(value: Sized): number {
  return value?.length ?? value?.size ?? 0;
}

/** The number of values in a JSON document. */
function valuesIn(value: unknown): number {
  if (typeof value !== "object" || value === null) return 1;
  let total = 1;
  if (Array.isArray(value)) for (const item of value) total += valuesIn(item);
  else for (const name in value) total += valuesIn((value as Record<string, unknown>)[name]);
  return total;
}
