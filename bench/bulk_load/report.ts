/** The progress lines, the final tables, and the reasons for which a run fails. */
import { tableOf } from "../markdown.ts";
import { loggedLines } from "./alarms.ts";
import type { Cluster } from "./cluster.ts";
import { errorClassOf, type Outcomes } from "./outcomes.ts";
import type { QuietSample } from "./quiet_client.ts";
import { summaryOf } from "./quiet_results.ts";

export interface Results {
  readonly cluster: Cluster;
  readonly outcomes: Outcomes;
  readonly quiet: readonly QuietSample[];
}

export function progressOf({ cluster, outcomes, quiet }: Results): string {
  const nodes = cluster.nodes.map(
    ({ name, usage, cgroup, alarms, kills }) =>
      `${name} rss ${mebibytes(usage.residentBytes)} peak ${mebibytes(usage.peakBytes)} cgroup ${mebibytes(cgroup.peakBytes)} ` +
      `fds ${usage.descriptors} alarms ${alarms.size} kills ${kills.length}`,
  );
  const total = (field: "succeeded" | "failed" | "wrong"): number =>
    [...outcomes.byKind.values()].reduce((sum, tally) => sum + tally[field], 0);
  const { p99, failures } = summaryOf(quiet);
  const calls = `calls ok ${total("succeeded")} failed ${total("failed")} wrong ${total("wrong")}`;
  return [...nodes, calls, `quiet p99 ${p99} ms failed ${failures}`].join(" | ");
}

export function tablesOf({ cluster, outcomes, quiet }: Results): string {
  const kinds = [...outcomes.byKind].sort(([a], [b]) => a.localeCompare(b));
  const quietErrors = Map.groupBy(
    quiet.filter(({ error }) => error !== null),
    ({ protocol, operation, error }) => `quiet ${protocol} ${operation}\n${errorClassOf(error ?? "")}`,
  );
  const errors = [
    ...kinds.flatMap(([kind, tally]) => [...tally.errors].map(([text, count]) => [kind, text, `${count}`])),
    ...[...quietErrors].map(([key, samples]) => [...key.split("\n"), `${samples.length}`]).sort(),
  ];
  const lanes = [...Map.groupBy(quiet, ({ protocol, operation }) => `${protocol} ${operation}`)].sort(([a], [b]) =>
    a.localeCompare(b),
  );
  return [
    tableOf(["Kind", "Error", "Calls"], errors),
    tableOf(
      ["Kind", "Succeeded", "Failed", "Wrong"],
      kinds.map(([kind, { succeeded, failed, wrong }]) => [kind, succeeded, failed, wrong].map(String)),
    ),
    tableOf(
      [
        "Node",
        "Peak RSS, MiB",
        "Peak anonymous, MiB",
        "Peak of the cgroup, MiB",
        "Peak descriptors",
        "Alarms",
        "Kills",
      ],
      cluster.nodes.map(({ name, usage, cgroup, alarms, kills }) => [
        name,
        ...[usage.peakBytes, usage.anonymousPeakBytes, cgroup.peakBytes].map(mebibytes),
        `${usage.descriptorsPeak}`,
        [...alarms].join() || "none",
        `${kills.length}`,
      ]),
    ),
    tableOf(
      ["Quiet client", "Requests", "p50, ms", "p99, ms", "Max, ms", "Failures"],
      [...lanes, ["all", quiet] as const].map(([lane, samples]) => [
        lane,
        ...Object.values(summaryOf(samples)).map(String),
      ]),
    ),
  ].join("\n");
}

/** `kinds` must each have succeeded at least once. */
export function failuresOf({ cluster, outcomes, quiet }: Results, kinds: readonly string[]): readonly string[] {
  const alarmLines = loggedLines(cluster, /\balarm \w+ raised\b/);
  const { requests, failures } = summaryOf(quiet.filter(({ operation }) => operation !== "get"));
  const unproven = kinds.filter((kind) => outcomes.tallyOf(kind).succeeded === 0);
  const wrong = [...outcomes.byKind].filter(([, tally]) => tally.wrong > 0).map(([kind]) => kind);
  return [
    ...cluster.nodes.flatMap(({ name, kills, alarms }) => [
      kills.length > 0 && `${name} ended ${kills.length} times: ${[...new Set(kills)].join(", ")}`,
      alarms.size > 0 && `${name} raised ${[...alarms].join(", ")}`,
    ]),
    alarmLines.length > 0 && `the logs report an alarm ${alarmLines.length} times, such as ${alarmLines[0]}`,
    requests === 0 && "the quiet client completed no put or renewal",
    failures > 0 && `${failures} of ${requests} puts and renewals of the quiet client failed`,
    unproven.length > 0 && `never succeeded: ${unproven.join(", ")}`,
    wrong.length > 0 && `wrong responses: ${wrong.join(", ")}`,
  ].filter((failure) => failure !== false);
}

function mebibytes(bytes: number): string {
  return (bytes / 2 ** 20).toFixed(0);
}
