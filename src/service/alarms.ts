/**
 * The errors with which alarms reject requests. Compatibility (0.1.0): they use the codes that those clients handle.
 */
import { type Alarm, causeOfAlarm } from "../lib/alarms.ts";
import { proa, ProaError } from "../lib/errors.ts";

/** This node's data cannot be trusted. On the code STOPPING, clients move on to another node. */
export class OutOfServiceError extends ProaError {
  constructor({ kind, message }: Alarm) {
    super("STOPPING", `This node is out of service (alarm ${kind}): ${message}`, {
      hint: "use another node, and run proa node repair --data DIR on this node",
    });
  }
}

export function capacityError(alarm: Alarm): ProaError {
  const { kind, message } = alarm;
  const remedy = kind === "NOSPACE" ? "free disk space" : "raise the memory limit";
  return new ProaError("QUOTA_EXCEEDED", `Cannot write (alarm ${kind}): ${message}`, {
    reason: causeOfAlarm(alarm),
    hint: [
      `delete keys or ${remedy}; the alarm then clears automatically, or, if automatic compaction is off, after: `,
      proa`cluster compact`,
    ],
  });
}
