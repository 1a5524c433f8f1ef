/** Alarms that the nodes have raised. */
import { type Alarm, causeOfAlarm, corruptDatabaseText } from "../../lib/alarms.ts";
import { quoteLine } from "../../lib/shell_quote.ts";
import { featureLevels } from "../../wire/level.ts";
import type { Examination } from "../examination.ts";
import type { Finding } from "../finding.ts";
import { restartCommandWith } from "../fixes.ts";

type Advice = readonly [check: string, effect: string, command: string];

/** The suggested memory limit is twice the size of the process, rounded up to a multiple of this. */
const limitStepMiB = 512;

export function alarmFindings(examination: Examination): readonly Finding[] {
  const { view, machines } = examination;
  const level = examination.leader?.level?.agreed ?? Infinity;
  return view.alarms.map((alarm) => {
    const data = quoteLine([machines.get(alarm.node)?.start?.directory ?? "DIRECTORY"]);
    const [check, effect, command] =
      causeOfAlarm(alarm) === "process_too_large"
        ? limitAdvice(examination, alarm.node)
        : adviceFor(alarm, data, level);
    const message = `alarm ${alarm.kind}: ${alarm.message}; ${effect}${historyText(alarm)}`;
    return { severity: "critical", check, nodes: [alarm.node], here: false, message, command };
  });
}

function historyText({ history_suffices: suffices }: Alarm): string {
  if (suffices === undefined) return "";
  return suffices
    ? "; dropping the oldest history would clear the alarm"
    : "; the history is kept, because dropping it would not clear the alarm";
}

function limitAdvice(examination: Examination, id: number): Advice {
  const residentMiB = (examination.machines.get(id)?.memory?.resident_bytes ?? 0) / 2 ** 20;
  const limitMiB = limitStepMiB * Math.max(1, Math.ceil((2 * residentMiB) / limitStepMiB));
  return [
    "memory",
    "puts are rejected until you raise the limit, and that of the node's container or systemd unit if it has one",
    restartCommandWith(examination, id, `--memory-limit ${limitMiB}MiB`),
  ];
}

function adviceFor({ kind, cause, node, message }: Alarm, data: string, level: number): Advice {
  if (cause === "segment_corrupt" && message === corruptDatabaseText(node))
    return [
      "disk",
      "it may exit at any write. If it is the only voter, save a backup now. Otherwise, check the disk, and repair the node",
      `proa node repair --data ${data}`,
    ];
  if (cause === "segment_corrupt") {
    const effect =
      "check the disk, and start any member that is down: the node repairs values and entries from any intact copy. " +
      "If every copy is corrupt, its log names the keys: overwrite or delete them and run proa cluster compact in " +
      "their space. If writes fail too, restore a backup";
    return ["disk", effect, "proa cluster status --watch"];
  }
  switch (kind) {
    case "NOSPACE":
      return [
        "disk_space",
        "puts are rejected until you free disk space or delete keys",
        "proa kv del --prefix PREFIX",
      ];
    case "NOMEMORY":
      return [
        "memory",
        "puts are rejected until you raise the limit or delete keys (and compact, if that is not automatic)",
        cause === "data_too_large" && level < featureLevels.segments
          ? "proa cluster upgrade"
          : "proa kv del --prefix PREFIX",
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
