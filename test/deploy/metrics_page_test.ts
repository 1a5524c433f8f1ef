/** The table in docs/reference/metrics.md matches the metrics in the sources, which follow the Prometheus conventions. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { metrics } from "../../src/service/metrics/table.ts";

const page = readFileSync(new URL("../../docs/reference/metrics.md", import.meta.url), "utf8");

test("docs/reference/metrics.md lists every metric as the node describes it", () => {
  const rows = (isOfSpace: boolean): readonly string[] =>
    metrics
      .filter(({ labels = [] }) => labels.includes("space") === isOfSpace)
      .map(({ name, labels = [], help }) => {
        const others = labels.filter((label) => label !== "space").join(",");
        return `| \`${name}${others === "" ? "" : `{${others}}`}\` | ${help} |`;
      });
  const found = page
    .split("## Metrics of a node")
    .map((part) => part.split("\n").filter((line) => /^\| `(proa|process)_/.test(line)));
  expect(found).toEqual([rows(true), rows(false)]);
});

test("metric names are unique and have the correct unit and counter suffixes", () => {
  const names = metrics.map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
  for (const { name, type, unit = "" } of metrics) {
    const family = name.replace(/_total$/, "");
    expect([name, name.endsWith("_total")]).toEqual([name, type === "counter"]);
    expect([name, name.endsWith("_duration_seconds")]).toEqual([name, type === "histogram"]);
    expect([name, /_(seconds|bytes)$/.exec(family)?.[1] ?? ""]).toEqual([name, unit]);
  }
});
