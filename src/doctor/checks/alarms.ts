/** Alarms that the nodes have raised. */
import type { Alarm } from "../../lib/alarms.ts";
import { quoteLine } from "../../lib/shell_quote.ts";
import type { Examination } from "../examination.ts";
import type { Finding } from "../finding.ts";

export function alarmFindings({ view, machines }: Examination): readonly Finding[] {
  return view.alarms.map((alarm) => {
    const data = quoteLine([machines.get(alarm.node)?.start?.directory ?? "DIRECTORY"]);
    const [check, effect, command] = adviceFor(alarm, data);
    const message = `alarm ${alarm.kind}: ${alarm.message}; ${effect}`;
    return { severity: "critical", check, nodes: [alarm.node], here: false, message, command };
  });
}

function adviceFor({ kind }: Alarm, data: string): readonly [check: string, effect: string, command: string] {
  switch (kind) {
    case "NOSPACE":
      return ["space", "puts are rejected until you free disk space or delete keys", "proa kv del --prefix PREFIX"];
    case "NOMEMORY":
      return [
        "memory",
        "puts are rejected until you raise the limit or delete keys (and compact, if that is not automatic)",
        "proa kv del --prefix PREFIX",
      ];
    case "CORRUPT":
      return ["replicas", "the node is out of service", `proa node repair --data ${data}`];
    case "MISMATCH":
      return ["replicas", "start all voters so that a majority can identify the faulty replica", "proa cluster status"];
    case "ROLLBACK":
      return ["disk", "the node is out of service", `proa node repair --data ${data}`];
    case "CLONE":
      return ["replicas", "stop the copy", "proa node stop --data DIRECTORY_OF_THE_COPY"];
  }
}
