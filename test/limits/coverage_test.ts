/** A new call fails this test until it has a largest request. test/extended/limits_test.ts sends the requests. */
import { expect, test } from "bun:test";
import { callNames } from "../conformance/call_names.ts";
import { suites } from "./suites.ts";

test("every call has a maximum-size test request, and every such request belongs to a call", () => {
  const rows = Object.values(suites).flatMap(({ table }) => Object.entries(table));
  const covered = new Set(rows.filter(([, cases]) => cases.length > 0).map(([call]) => call));
  expect([...covered].sort()).toEqual([...callNames].sort());
});
