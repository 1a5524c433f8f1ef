/** proa's alarms as the two alarm types of etcd. */
import { blocksWrites } from "../../lib/alarms.ts";
import type { NodeService } from "../../node/mod.ts";

export interface EtcdAlarm {
  readonly member: number;
  readonly type: "NOSPACE" | "CORRUPT";
}

export function etcdAlarms(node: NodeService): readonly EtcdAlarm[] {
  const { alarms } = node.health.status();
  const all = alarms.map((alarm): EtcdAlarm => ({
    member: alarm.node,
    type: blocksWrites(alarm) ? "NOSPACE" : "CORRUPT",
  }));
  return [...new Map(all.map((alarm) => [alarmText(alarm), alarm])).values()];
}

/** As in the `errors` of a Status response. */
export function alarmText({ member, type }: EtcdAlarm): string {
  return `memberID:${member} alarm:${type} `;
}
