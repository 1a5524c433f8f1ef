/**
 * All metrics of a node. test/deploy checks that docs/reference/metrics.md lists the same metrics, and that deploy/
 * uses only these.
 */
import type { Metric, Readings, ReplicaReadings } from "./metric.ts";
import { fsyncDuration, nodeMetrics } from "./node_metrics.ts";
import type { Sample } from "./sample.ts";
import { healthMetrics } from "./health_metrics.ts";
import { groupMetrics, spaceMetrics } from "./space_metrics.ts";

/** The only space that has the full set of metrics. */
const space = "default";

export const metrics: readonly Metric[] = withUnits([...spaceMetrics.map(inSpace), ...healthMetrics, ...nodeMetrics]);

/** The metrics of a replica of `proa/raft`. They have the same names and labels, so the same alerts apply. */
export const replicaMetrics = withUnits<ReplicaReadings>([...groupMetrics.map(inSpace), fsyncDuration]);

/** The samples of one metric; empty if this node has no value. */
export function samplesOf<Source>({ read }: Metric<Source>, readings: Source): readonly Sample[] {
  const found = read(readings);
  if (found === null) return [];
  return isList(found) ? found : [{ labels: {}, value: found }];
}

function withUnits<Source>(table: readonly Metric<Source>[]): readonly Metric<Source>[] {
  return table.map((metric) => ({ ...metric, unit: /_(seconds|bytes)(?:_total)?$/.exec(metric.name)?.[1] }));
}

function inSpace<Source extends ReplicaReadings & Pick<Readings, "others">>(metric: Metric<Source>): Metric<Source> {
  return {
    ...metric,
    labels: ["space", ...(metric.labels ?? [])],
    read: (readings) => [
      ...samplesOf(metric, readings).map(({ labels, value }) => ({ labels: { space, ...labels }, value })),
      ...othersOf(metric, readings),
    ],
  };
}

function othersOf({ readOther }: Metric<never>, { others = [] }: Pick<Readings, "others">): readonly Sample[] {
  if (readOther === undefined) return [];
  return others.flatMap((readings) => {
    const value = readOther(readings);
    return value === null ? [] : [{ labels: { space: readings.space }, value }];
  });
}

function isList(found: Exclude<ReturnType<Metric["read"]>, null>): found is readonly Sample[] {
  return Array.isArray(found);
}
