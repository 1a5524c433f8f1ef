import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { firstError, orNull } from "../../src/lib/system_errors.ts";

test("firstError finds the failure that several failed cleanups have wrapped", async () => {
  const first = new Error("the work failed");
  const work = async (): Promise<never> => {
    await using stack = new AsyncDisposableStack();
    for (const name of ["a", "b"]) stack.defer(() => Promise.reject(new Error(`closing ${name} failed`)));
    throw first;
  };
  expect(await work().catch(firstError)).toBe(first);
  expect(firstError(first)).toBe(first);
});

test("orNull hides only the system errors that the caller expects", () => {
  const read = () => readFileSync("there/is/no/such/file");
  expect([orNull(read), orNull(read, "EACCES", "ENOENT"), orNull(() => 0)]).toEqual([null, null, 0]);
  expect(() => orNull(read, "EACCES")).toThrow("ENOENT");
  expect(() => orNull(() => JSON.parse("{"))).toThrow();
});
