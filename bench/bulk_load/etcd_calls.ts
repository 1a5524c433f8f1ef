/** Typed calls of etcd's API, over gRPC and over the JSON gateway. */
import { PassThrough } from "node:stream";
import { decodeMessage, encodeMessage } from "../../src/protocols/etcd/proto/binary.ts";
import * as cluster from "../../src/protocols/etcd/proto/cluster_messages.ts";
import { jsonOfMessage, messageOfJson } from "../../src/protocols/etcd/proto/json.ts";
import * as kv from "../../src/protocols/etcd/proto/kv_messages.ts";
import type { Fields, MessageOf, MessageType } from "../../src/protocols/etcd/proto/schema.ts";
import { linesOf } from "./lines.ts";
import type { Link } from "./link.ts";

export type Transport = "grpc" | "gateway";

interface Method<Request extends Fields, Response extends Fields> {
  readonly grpcPath: string;
  readonly gatewayPath: string;
  readonly request: MessageType<Request>;
  readonly response: MessageType<Response>;
}

type Message<F extends Fields> = MessageOf<MessageType<F>>;
/** A message whose fields are optional at every depth. */
type Sparse<T> = T extends Uint8Array ? T : T extends object ? { readonly [K in keyof T]?: Sparse<T[K]> } : T;

export const methods = {
  range: method("KV/Range", "kv/range", kv.RangeRequest, kv.RangeResponse),
  rangeStream: method("KV/RangeStream", "", kv.RangeRequest, kv.RangeStreamResponse),
  put: method("KV/Put", "kv/put", kv.PutRequest, kv.PutResponse),
  deleteRange: method("KV/DeleteRange", "kv/deleterange", kv.DeleteRangeRequest, kv.DeleteRangeResponse),
  txn: method("KV/Txn", "kv/txn", kv.TxnRequest, kv.TxnResponse),
  watch: method("Watch/Watch", "watch", kv.WatchRequest, kv.WatchResponse),
  grant: method("Lease/LeaseGrant", "", cluster.LeaseGrantRequest, cluster.LeaseGrantResponse),
  renew: method("Lease/LeaseKeepAlive", "", cluster.LeaseKeepAliveRequest, cluster.LeaseKeepAliveResponse),
  leases: method("Lease/LeaseLeases", "lease/leases", kv.EmptyMessage, cluster.LeaseLeasesResponse),
  timeToLive: method(
    "Lease/LeaseTimeToLive",
    "lease/timetolive",
    cluster.LeaseTimeToLiveRequest,
    cluster.LeaseTimeToLiveResponse,
  ),
  snapshot: method("Maintenance/Snapshot", "maintenance/snapshot", kv.EmptyMessage, cluster.SnapshotResponse),
  status: method("Maintenance/Status", "", kv.EmptyMessage, cluster.StatusResponse),
  members: method("Cluster/MemberList", "", cluster.MemberListRequest, cluster.MembersResponse),
  addMember: method("Cluster/MemberAdd", "", cluster.MemberAddRequest, cluster.MemberAddResponse),
  promote: method("Cluster/MemberPromote", "", cluster.MemberPromoteRequest, cluster.MembersResponse),
  removeMember: method("Cluster/MemberRemove", "", cluster.MemberRemoveRequest, cluster.MembersResponse),
};

/** Sends one request and returns the single response. */
export async function call<Request extends Fields, Response extends Fields>(
  link: Link,
  { grpcPath, gatewayPath, request, response }: Method<Request, Response>,
  sparse: NoInfer<Sparse<Message<Request>>>,
  transport: Transport = "grpc",
): Promise<Message<Response>> {
  const message = sparse as Partial<Message<Request>>;
  if (transport === "gateway")
    return messageOfJson(response, await link.json(gatewayPath, jsonOfMessage(request, message)));
  return decodeMessage(response, await (await link.grpc()).call(grpcPath, encodeMessage(request, message)));
}

/** Sends one request and yields the responses. Closing the link ends the stream. */
export async function* stream<Request extends Fields, Response extends Fields>(
  link: Link,
  { grpcPath, gatewayPath, request, response }: Method<Request, Response>,
  sparse: NoInfer<Sparse<Message<Request>>>,
  transport: Transport = "grpc",
): AsyncGenerator<Message<Response>> {
  const message = sparse as Partial<Message<Request>>;
  if (transport === "gateway") {
    const body = await link.request("POST", gatewayPath, JSON.stringify(jsonOfMessage(request, message)));
    for await (const line of linesOf(body)) {
      const { result } = JSON.parse(line) as { result?: unknown };
      if (result === undefined) throw new Error(line);
      yield messageOfJson(response, result);
    }
    return;
  }
  const received = new PassThrough({ objectMode: true });
  let failure = null as Error | null;
  const open = (await link.grpc()).open(grpcPath, {
    message: (bytes) => received.write(bytes),
    ended(error) {
      failure = error;
      received.end();
    },
  });
  try {
    open.send(encodeMessage(request, message));
    if (grpcPath !== methods.watch.grpcPath) open.end();
    for await (const bytes of received) yield decodeMessage(response, bytes as Uint8Array);
    if (failure !== null) throw failure;
  } finally {
    open.cancel();
  }
}

/** The fields of a request that select a range. */
export function keysOf({ start, end }: { readonly start: string; readonly end: string }) {
  return { key: Buffer.from(start), range_end: Buffer.from(end) };
}

function method<Request extends Fields, Response extends Fields>(
  name: string,
  path: string,
  request: MessageType<Request>,
  response: MessageType<Response>,
): Method<Request, Response> {
  return { grpcPath: `/etcdserverpb.${name}`, gatewayPath: `/v3/${path}`, request, response };
}
