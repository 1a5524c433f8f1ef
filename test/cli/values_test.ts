/** Parsing and validation of option values. */
import { describe, expect, test } from "bun:test";
import { byteSize, choice, duration, integer, list, switchText, text } from "../../cli/parser/values.ts";
import { endpoint } from "../../src/api/endpoint_parsers.ts";

describe("duration parsing", () => {
  for (const [typed, millis] of [
    ["1ms", 1],
    ["150ms", 150],
    ["2s", 2000],
    ["1.5s", 1500],
    ["5m", 300_000],
    ["1 s", 1000],
    [".5s", 500],
    ["1h30m", 5_400_000],
    ["24h", 86_400_000],
  ] as const) {
    test(`parses ${typed} as ${millis} ms`, () => {
      expect(duration(typed)).toBe(millis);
    });
  }

  for (const typed of ["", "5", "5x", "-1s", "0s", "0.5ms", "s", "25h", "1e3s", "1h30M", "１s"]) {
    test(`rejects "${typed}"`, () => {
      expect(() => duration(typed)).toThrow(typed.endsWith("M") ? "ambiguous" : "expected a duration");
    });
  }
});

test("an integer must be within its range", () => {
  const parse = integer(1, 9);
  expect([parse("1"), parse("9"), parse("07")]).toEqual([1, 9, 7]);
  for (const typed of ["0", "10", "-1", "1.0", "1e0", "", "x", " 1"])
    expect(() => parse(typed)).toThrow("expected an integer from 1 to 9");
  expect(() => integer(1)("0")).toThrow("expected an integer of at least 1");
  expect(() => integer(1)("99999999999999999")).toThrow("expected an integer of at least 1");
  expect(() => integer(1)("9007199254740993")).toThrow("expected an integer of at least 1");
});

test("a choice must be one of the allowed values", () => {
  expect(choice("json", "table")("json")).toBe("json");
  expect(choice("json", "table")("JSON")).toBe("json");
  expect(() => choice("json", "table")("xml")).toThrow("expected one of json, table");
});

test("a list contains no empty elements", () => {
  expect(list(",", text)("a, b,c")).toEqual(["a", "b", "c"]);
  for (const typed of ["", "a,", ",a", "a,,b"]) expect(() => list(",", text)(typed)).toThrow('separated by ","');
  expect(() => list(",", integer(1))("1,x")).toThrow("expected an integer");
});

test("a boolean environment variable accepts 1, 0, true, false, yes and no", () => {
  for (const typed of ["1", "true", "YES"]) expect(switchText(typed)).toBe(true);
  for (const typed of ["0", "false", "no", ""]) expect(switchText(typed)).toBe(false);
  expect(() => switchText("on")).toThrow("expected 1 or 0");
});

test("an endpoint consists of a host and a port", () => {
  for (const typed of ["127.0.0.1:5001", "localhost:1", "node-1.example_net:65535", "[::1]:5001"])
    expect(endpoint(typed)).toBe(typed);
  for (const typed of [
    "",
    "5001",
    ":5001",
    "host",
    "host:",
    "host:0",
    "host:65536",
    "fe80::1:5001",
    "host:5001/x",
    "a b:1",
    "u@host:1",
  ]) {
    expect(() => endpoint(typed)).toThrow("expected host:port");
  }
});

test("a size takes decimal and binary units, also as Kubernetes spells them", () => {
  const decimal = { "512MB": 512e6, "1.5 gb": 1.5e9, "4kB": 4000, "7B": 7 };
  const binary = { "512MiB": 2 ** 29, "512Mi": 2 ** 29, "1TiB": 2 ** 40 };
  for (const [size, bytes] of Object.entries({ ...decimal, ...binary })) expect(byteSize(size)).toBe(bytes);
  // Docker reads 512M as binary and Kubernetes as decimal.
  for (const size of ["512M", "0MB", "MB", "1iB"]) expect(() => byteSize(size)).toThrow("expected a size");
});
