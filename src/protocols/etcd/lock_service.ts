/** The Lock service of etcd. Its locks exclude those that `etcdctl lock` and the clients' own libraries take under the same name. */
import { headerOf } from "./context.ts";
import { EtcdError } from "./errors.ts";
import { noBytes } from "./key_values.ts";
import { deleteKeys } from "./kv_service.ts";
import { LockRequest, LockResponse, UnlockRequest } from "./proto/cluster_messages.ts";
import { enqueue, ClientLiveness, queueCall, waitForTurn } from "./queue_keys.ts";
import type { Rpc } from "./rpc.ts";
import { grpcCodes } from "../../net/http2/mod.ts";
import { mark } from "../../lib/simulation.ts";
import { HeaderOnlyResponse } from "./proto/kv_messages.ts";
import { holdWaiter } from "./open_calls.ts";

export function lockService(): readonly Rpc[] {
  return [
    queueCall(["/v3lockpb.Lock/Lock", "/v3/lock/lock"], LockRequest, LockResponse, async ({ name, lease }, call) => {
      const { context, onGone } = call;
      using _memory = holdWaiter(call, name.length);
      const liveness = new ClientLiveness();
      onGone(liveness.disconnect);
      const waiter = await enqueue(context, name, { lease, value: noBytes });
      if (!(await waitForTurn(call, name, { waiter, liveness }))) throw sessionExpired();
      return { header: headerOf(context), key: waiter.key };
    }),
    queueCall(
      ["/v3lockpb.Lock/Unlock", "/v3/lock/unlock"],
      UnlockRequest,
      HeaderOnlyResponse,
      async ({ key }, { context }) => {
        const { revision } = await deleteKeys(context.store, { key, range_end: noBytes, prev_kv: false });
        return { header: headerOf(context, revision) };
      },
    ),
  ];
}

/** A contender's lease expired while it waited, which deleted its key. */
export function sessionExpired(): EtcdError {
  mark("etcd: lease of a waiter ended");
  return new EtcdError(grpcCodes.unknown, "mutex: session is expired");
}
