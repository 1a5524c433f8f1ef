/** Enforces the size limit of requests that write. The limit is the same over gRPC and JSON. */
import { commandCeilings } from "../../wire/mod.ts";
import { etcdError } from "./errors.ts";
import type { EtcdSettings } from "./settings.ts";

/** etcd measures the log entry, which adds about this much to the request. */
export const requestOverheadBytes = 24;
/** The tag and length of a field, approximately. */
const fieldOverheadBytes = 3;

export function checkRequestSize({ requestBytesMax }: EtcdSettings, request: object): void {
  if (requestOverheadBytes + sizeOf(request) > Math.min(requestBytesMax, commandCeilings.valueBytesMax))
    throw etcdError("requestTooLarge");
}

function sizeOf(value: unknown): number {
  if (typeof value !== "object" || value === null) return 0;
  if (value instanceof Uint8Array) return value.length === 0 ? 0 : fieldOverheadBytes + value.length;
  return Object.values(value).reduce((sum: number, field) => sum + sizeOf(field), fieldOverheadBytes);
}
