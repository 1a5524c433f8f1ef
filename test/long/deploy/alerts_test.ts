/** The Prometheus and Grafana files in deploy/ reference existing metrics and valid commands, and raise the right alerts. */
import { expect, test } from "bun:test";
import { spawnSync } from "../../helpers/child_process.ts";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { metrics } from "../../../src/service/metrics/table.ts";
import { commandProblem } from "../../helpers/command_problem.ts";
import { run } from "../../helpers/run.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";

const pathOf = (path: string): string => fileURLToPath(new URL(`../../../${path}`, import.meta.url));
const rules = readFileSync(pathOf("deploy/prometheus/proa_rules.yml"), "utf8");
const caseFiles = ["test/deploy/alerts.yml", "test/deploy/slow_alerts.yml"].map(pathOf);
const cases = caseFiles.map((file) => readFileSync(file, "utf8")).join("\n");

interface Panel {
  readonly title: string;
  readonly datasource: { readonly uid: string };
  readonly targets: readonly { readonly expr: string; readonly datasource: { readonly uid: string } }[];
}

const dashboard: { readonly panels: readonly Panel[]; readonly templating: unknown } = JSON.parse(
  readFileSync(pathOf("deploy/grafana/proa_dashboard.json"), "utf8"),
);
const queries = dashboard.panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));

test("the dashboard, the rules and their tests reference only metrics that a node exports", () => {
  const there = metrics.flatMap(({ name, type }) =>
    type === "histogram" ? ["_bucket", "_sum", "_count"].map((end) => name + end) : [name],
  );
  for (const text of [rules, cases, ...queries, JSON.stringify(dashboard.templating)]) {
    const named = [...text.matchAll(/\b(?:proa|process)_\w+\b(?!\.yml)/g)].map(([name]) => name);
    expect(named.filter((name) => !there.includes(name))).toEqual([]);
  }
  expect(queries.length).toBeGreaterThan(20);
});

test("every alert has a test that triggers it, a summary and a command", () => {
  const alerts = rules.split(/^ +- alert: /m).slice(1);
  expect(alerts.length).toBeGreaterThanOrEqual(15);
  for (const alert of alerts) {
    const name = alert.split("\n")[0] ?? "";
    expect([name, cases.includes(`alertname="${name}"`), / summary: "/.test(alert)]).toEqual([name, true, true]);
    const command = / command: "(.*)"/.exec(alert)?.[1]?.replaceAll("{{ $labels.instance }}", "127.0.0.1:5001") ?? "";
    const [program, ...rest] = command.split(" ");
    const problem = program === "proa" ? commandProblem(rest.join(" ")) : null;
    expect([name, problem, program === ""]).toEqual([name, null, false]);
  }
});

test("every panel uses the data source that the user selects", () => {
  const sources = dashboard.panels.flatMap(({ datasource, targets }) => [
    datasource,
    ...targets.map((one) => one.datasource),
  ]);
  expect(new Set(sources.map(({ uid }) => uid))).toEqual(new Set(["${datasource}"]));
});

const missing = spawnSync("promtool", ["--version"]).error !== undefined;
const withPromtool = (name: string, body: (directory: string) => Promise<void>): void =>
  test.skipIf(missing)(`${name}${missing ? " (promtool is not installed here)" : ""}`, () => inTempDirectory(body));

withPromtool("Prometheus accepts the rules and the dashboard queries", async (directory) => {
  const asRules = queries.map((query, at) => ({
    record: `query_${at}`,
    expr: query.replaceAll("$__rate_interval", "1m"),
  }));
  const file = join(directory, "queries.yml"); // JSON is YAML
  writeFileSync(file, JSON.stringify({ groups: [{ name: "dashboard", rules: asRules }] }));
  const checked = await run("promtool", ["check", "rules", pathOf("deploy/prometheus/proa_rules.yml"), file]);
  expect([checked.status, checked.stderr]).toEqual([0, ""]);
});

interface Series {
  readonly series: string;
  readonly values: string;
}

interface Case {
  readonly name: string;
  readonly input_series: readonly Series[];
  readonly alert_rule_test?: unknown;
  readonly promql_expr_test: readonly { readonly expr: string }[];
}

/** The labels that static targets, the Prometheus operator and Kubernetes discovery give a node. */
function labelsOf(node: string): Record<string, string> {
  return {
    ...{ host: `host-${node}`, zone: `eu-${node}` },
    ...{ pod: `proa-${node}`, container: "proa", service: "proa", endpoint: "https" },
    app_kubernetes_io_name: "proa",
    apps_kubernetes_io_pod_index: String(node.charCodeAt(0)),
    controller_revision_hash: node === "a" ? "old" : "new",
    kubernetes_pod_name: `proa-${node}`,
    node: `worker-${node}`,
    statefulset_kubernetes_io_pod_name: `proa-${node}`,
  };
}

function inCluster(cluster: string, all: readonly Series[]): Series[] {
  return all.map(({ series, values }) => ({
    values,
    series: series.replace(/instance="(\w+)"/, (instance, node: string) =>
      [instance, ...Object.entries({ ...labelsOf(node), cluster }).map(([k, v]) => `${k}="${v}"`)].join(","),
    ),
  }));
}

test("every rule that combines nodes drops the same labels, and keeps those that tell clusters apart", () => {
  const pattern = / without \((instance.*?)(?:, (?:space|reason|runtime))?\)/g;
  const lists = [...rules.matchAll(pattern)].map(([, list]) => list);
  expect(lists.length).toBeGreaterThan(5);
  expect(new Set(lists).size).toBe(1);
  expect(rules).not.toMatch(/ by \(| (without|ignoring) ?\([^)]*\b(env|namespace|cluster)\b/);
});

withPromtool("each alert fires for its cluster, and none for a healthy cluster", async (directory) => {
  const files: { readonly tests: Case[] }[] = caseFiles.map((file) => Bun.YAML.parse(readFileSync(file, "utf8")));
  // The second cluster has the same instance names, and its own version.
  const healthy = inCluster("second", files[0].tests[0].input_series).map(({ series, values }) => ({
    series: series.replace('version="1"', 'version="9"'),
    values,
  }));
  const adapted = ({ name, input_series, promql_expr_test }: Case) => ({
    name: `${name}, with labels`,
    interval: "1m",
    input_series: [...inCluster("first", input_series), ...healthy],
    promql_expr_test: [
      ...promql_expr_test,
      { ...promql_expr_test.at(-1), expr: 'ALERTS{alertstate="firing",cluster!="first"}', exp_samples: [] },
    ],
  });
  // The healthy cluster is watched for longer in the steps of the slow cases.
  const [quiet] = files[0].tests;
  files[1].tests.push({ ...quiet, promql_expr_test: [{ ...quiet.promql_expr_test[0], eval_time: "500m" }] });
  const paths = files.map((file, at) => {
    const path = join(directory, `${at}.yml`);
    // A case that expects the exact labels of an alert also runs unchanged.
    const tests = [...file.tests.map(adapted), ...file.tests.filter((each) => "alert_rule_test" in each)];
    writeFileSync(path, JSON.stringify({ ...file, rule_files: [pathOf("deploy/prometheus/proa_rules.yml")], tests }));
    return path;
  });
  const env = { GOMAXPROCS: "1", GOGC: "400" }; // saves CPU time
  const { status, stderr } = await run("promtool", ["test", "rules", ...paths], { env });
  expect([status, stderr]).toEqual([0, ""]);
});
