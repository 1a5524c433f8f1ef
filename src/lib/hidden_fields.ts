/** Keeps the internals of an object out of logs. They lead to credentials, private keys and values in flight. */

/**
 * Hides all current fields of `object` except `shown` from `console.log`, `util.inspect` and `JSON.stringify`. Call it at
 * the end of a constructor. The fields become accessors, because `showHidden` prints the value of a field that is only
 * non-enumerable. Unlike `#private` fields, they also work through a `Proxy`.
 */
export function hideFields<T extends object>(object: T, shown: readonly (keyof T)[] = []): void {
  for (const [name, initial] of Object.entries(object)) {
    if (shown.some((each) => each === name)) continue;
    let value: unknown = initial;
    const set = (next: unknown): void => void (value = next);
    Object.defineProperty(object, name, { enumerable: false, get: () => value, set });
  }
}
