/** The errors with which alarms reject requests. */
import { type Alarm, dataToDrop } from "../lib/cluster/alarms.ts";
import { type Hint, proa, ProaError } from "../lib/errors.ts";

/** This node's data cannot be trusted. On the code STOPPING, clients move on to another node. */
export class OutOfServiceError extends ProaError {
  constructor({ kind, message }: Alarm) {
    super("STOPPING", `This node is out of service (alarm ${kind}): ${message}`, {
      hint: "use another node, and run proa node repair --data DIR on the host of this node",
    });
  }
}

/** `hasKeptValues`: whether deployed prefixes of the space keep replaced values, which no compaction drops. */
export function capacityError(alarm: Alarm, { hasKeptValues }: { readonly hasKeptValues: boolean }): ProaError {
  const { kind, message } = alarm;
  return new ProaError("QUOTA_EXCEEDED", `Cannot write (alarm ${kind}): ${message}`, {
    reason: alarm.cause,
    hint: capacityHint(alarm, hasKeptValues),
  });
}

function capacityHint(alarm: Alarm, hasKeptValues: boolean): Hint {
  const { cause } = alarm;
  if (cause === "manual_alarm") return "raise the quota if it was exceeded, and run etcdctl alarm disarm";
  const memoryRemedy = cause === "key_names_too_large" ? "move keys to another space" : "raise the memory limit";
  const remedy = alarm.kind === "NOSPACE" ? "free disk space" : memoryRemedy;
  const data = dataToDrop(alarm);
  if (data === null) return [`${remedy}; the alarm then clears automatically; see `, proa`doctor`];
  const advice =
    data === "keys"
      ? `delete keys or ${remedy}; the alarm then clears automatically, or, if automatic compaction is off, after: `
      : `wait until the leader has dropped the oldest history; if automatic compaction is off, ${remedy}, or run: `;
  const erasing = [
    "; earlier deployments keep their values, and allow a rollback, until: ",
    proa`cluster compact --erase`,
  ];
  return [advice, proa`cluster compact`, ...(data === "keys" && hasKeptValues ? erasing : [])];
}
