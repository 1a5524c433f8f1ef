import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { orNull } from "../../src/lib/system_errors.ts";

test("orNull hides only the system errors that the caller expects", () => {
  const read = () => readFileSync("there/is/no/such/file");
  expect([orNull(read), orNull(read, "EACCES", "ENOENT"), orNull(() => 0)]).toEqual([null, null, 0]);
  expect(() => orNull(read, "EACCES")).toThrow("ENOENT");
  expect(() => orNull(() => JSON.parse("{"))).toThrow();
});
