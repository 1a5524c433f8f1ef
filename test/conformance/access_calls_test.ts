/** Keeps the samples of test/long/node_states_test.ts complete. */
import { expect, test } from "bun:test";
import { accessSamples } from "./access_calls.ts";
import { callNames } from "./call_names.ts";

test("every call in the route and method tables has an access sample", () => {
  expect(Object.keys(accessSamples("")).sort()).toEqual([...callNames].sort());
});
