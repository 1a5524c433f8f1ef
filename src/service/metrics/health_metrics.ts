/** Alarms and availability, as `proa cluster status` reports them. */
import { alarmKinds } from "../../lib/alarms.ts";
import type { Metric } from "./metric.ts";

export const healthMetrics: readonly Metric[] = [
  {
    name: "proa_alarm",
    type: "gauge",
    help: "1 if an alarm of this kind is active for this node, otherwise 0",
    labels: ["kind"],
    read: ({ status: { health, node_id } }) =>
      alarmKinds.map((kind) => ({
        labels: { kind },
        value: Number(
          health?.alarms.some((alarm) => alarm.kind === kind && [0, node_id].includes(alarm.node)) === true,
        ),
      })),
  },
  {
    name: "proa_spaces_unavailable",
    type: "gauge",
    help: "Spaces other than default that have no leader, including spaces that this node does not host",
    read: ({ status }) => status.health?.unavailable_spaces.length ?? null,
  },
];
