/** Enforces the quotas of the etcd API. As in etcd, the node that receives a request checks its own copy of the store. */
import { type EtcdContext, clusterCallOf } from "./context.ts";
import type { PutRequest, TxnRequest } from "./proto/kv_messages.ts";
import { ensurePermitted, permissionsOfPut, permissionsOfTxn } from "./key_permissions.ts";
import { manualAlarmPrefix } from "../../lib/alarms.ts";
import { groupZero } from "../../service/group.ts";
import { ownCaller } from "../../service/access/access.ts";
import { setManualAlarm } from "../../service/cluster/manual_alarm.ts";
import { ProaError } from "../../lib/errors.ts";
import { tryToCatchUp } from "./catch_up.ts";
import { etcdError } from "./errors.ts";
import type { EtcdSettings } from "./settings.ts";

export function fitsQuota(context: EtcdContext, bytes: number): boolean {
  return exceededQuota(context, bytes) === null;
}

export function exceedsQuota(context: EtcdContext, request: PutRequest | TxnRequest): boolean {
  return hasQuota(context.settings) && !fitsQuota(context, bytesPutBy(request));
}

/** The quota error reveals the size of the store, so a client without permission gets a denial instead. */
export async function rejectOverQuota(context: EtcdContext, request: PutRequest | TxnRequest): Promise<never> {
  await ensurePermitted(context, "key" in request ? permissionsOfPut(request) : permissionsOfTxn(request));
  const { node, group } = context.service;
  const isRaised = node.records.get(`${manualAlarmPrefix}${node.id}`) !== null;
  // The alarm blocks all spaces, so only the space `default` raises it.
  if (!isRaised && group === groupZero && exceededQuota(context, bytesPutBy(request)) === "backend") {
    const call = { ...clusterCallOf(context), caller: ownCaller };
    await setManualAlarm(call, { member: node.id, active: true }).catch((error: unknown) => {
      if (!(error instanceof ProaError)) throw error; // the next put tries again
    });
    await tryToCatchUp(call);
  }
  throw etcdError("noSpace");
}

function hasQuota({ quotaBytes, backendQuotaBytes }: EtcdSettings): boolean {
  return quotaBytes > 0 || backendQuotaBytes > 0;
}

function exceededQuota({ settings, service: { node, group } }: EtcdContext, bytes: number): "backend" | "data" | null {
  if (!hasQuota(settings) || bytes === 0 || !node.hosts(group)) return null;
  const { quotaBytes, backendQuotaBytes } = settings;
  const { bytes: dataBytes, historyBytes } = node.view(group);
  if (backendQuotaBytes > 0 && dataBytes + historyBytes + bytes > backendQuotaBytes) return "backend";
  return quotaBytes > 0 && dataBytes + bytes > quotaBytes ? "data" : null;
}

/** The quota check uses the larger of a transaction's two branches. */
function bytesPutBy(request: PutRequest | TxnRequest | null): number {
  if (request === null) return 0;
  if ("key" in request) return request.key.length + request.value.length;
  const total = (branch: TxnRequest["success"]): number =>
    branch.reduce((sum, operation) => sum + bytesPutBy(operation.request_put ?? operation.request_txn), 0);
  return Math.max(total(request.success), total(request.failure));
}
