/** Alarms that the nodes have raised. */
import {
  type Alarm,
  blocksWrites,
  causeOfAlarm,
  corruptDatabaseText,
  dataToDrop,
  refillAdvice,
} from "../../lib/alarms.ts";
import { quoteLine } from "../../lib/shell_quote.ts";
import { featureLevels } from "../../wire/level.ts";
import type { Examination } from "../examination.ts";
import type { Finding } from "../finding.ts";
import { directoryOf, restartCommandWith } from "../fixes.ts";
import { diskUsageCommand } from "./resources.ts";
import { type Hint, proa } from "../../lib/errors.ts";

type Advice = readonly [check: string, effect: string, command: Hint];

/** The suggested memory limit is twice the size of the process, rounded up to a multiple of this. */
const limitStepMiB = 512;
/** Moves large values out of memory. */
const upgradeCommand = proa`cluster upgrade`;

export function alarmFindings(examination: Examination): readonly Finding[] {
  return examination.view.alarms.map((alarm) => {
    const [check, effect, command] = adviceFor(examination, alarm);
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

function capacityAdvice(examination: Examination, alarm: Alarm): Advice {
  const cause = causeOfAlarm(alarm);
  if (cause === "manual_alarm")
    return [
      "disk_space",
      "puts are rejected until then; first raise a quota that was exceeded",
      "etcdctl alarm disarm",
    ];
  const [check, remedy, command] = roomAdvice(examination, alarm);
  const effect = `puts are rejected until you ${remedy}`;
  const data = cause === "process_too_large" ? null : dataToDrop(alarm);
  // The leader drops only as much history as is needed, while the command drops all of it.
  if (data === "history")
    return [check, `${effect}, or the leader compacts (if that is not automatic, use cluster compact)`, command];
  const { view, spaces } = examination;
  const isFutile = view.alarms.some((other) => blocksWrites(other) && dataToDrop(other) === null);
  if (data === null || isFutile) return [check, effect, command];
  const space = spaces.some(({ bytes }) => bytes !== 0) ? ["--space", "SPACE"] : [];
  return [
    check,
    `${effect}, or delete keys (and compact, if that is not automatic)`,
    command === upgradeCommand ? command : proa`kv del ${space} --prefix PREFIX`,
  ];
}

/** How to clear a disk or memory alarm without giving up data. The effect completes "until you". */
function roomAdvice(examination: Examination, alarm: Alarm): Advice {
  const { kind, node } = alarm;
  const cause = causeOfAlarm(alarm);
  if (kind === "NOSPACE") return ["disk_space", "free disk space on its host", diskUsageCommand(examination, node)];
  if (cause === "key_names_too_large") return ["memory", "move keys to another space", proa`space ls`];
  const remedy = "raise the limit, and that of the node's container or systemd unit if it has one";
  const canUpgrade = (examination.leader?.level?.agreed ?? Infinity) < featureLevels.segments;
  if (cause === "data_too_large" && canUpgrade && alarm.deletion_suffices !== false)
    return ["memory", remedy, upgradeCommand];
  const residentMiB = (examination.machines.get(node)?.memory?.resident_bytes ?? 0) / 2 ** 20;
  const limitMiB = limitStepMiB * Math.max(1, Math.ceil((2 * residentMiB) / limitStepMiB));
  return ["memory", remedy, restartCommandWith(examination, node, { flags: ["--memory-limit", `${limitMiB}MiB`] })];
}

function adviceFor(examination: Examination, alarm: Alarm): Advice {
  const { kind, cause, node, message } = alarm;
  const data = directoryOf(examination, node);
  if (cause === "segment_corrupt" && message === corruptDatabaseText(node))
    return [
      "disk",
      "it may exit at any write. If it is the only voter, save a backup now. Otherwise, check the disk, and repair the node",
      proa`node repair --data ${data}`,
    ];
  if (cause === "segment_corrupt") {
    const effect =
      "check the disk, and start any member that is down: the node repairs values and entries from any intact copy. " +
      "If every copy is corrupt, its log names the keys: overwrite or delete them and use cluster compact in " +
      "their space. If writes fail too, restore a backup";
    return ["disk", effect, proa`cluster status --watch`];
  }
  if (cause === "log_incomplete") return ["disk", refillAdvice(quoteLine([data])), proa`cluster status --watch`];
  switch (kind) {
    case "NOSPACE":
    case "NOMEMORY":
      return capacityAdvice(examination, alarm);
    case "CORRUPT":
      return ["replicas", "the node is out of service", proa`node repair --data ${data}`];
    case "MISMATCH":
      return ["replicas", "start all voters so that a majority can identify the faulty replica", proa`cluster status`];
    case "ROLLBACK":
      return ["disk", "the node is out of service", proa`node repair --data ${data}`];
    case "CLONE":
      return ["replicas", "stop the copy", proa`node stop --data DIRECTORY_OF_THE_COPY`];
  }
}
