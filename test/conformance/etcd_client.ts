/** The conformance clients for the etcd API: grpc-js with protobufjs, and `fetch`. They share no code with the server. */
import * as grpc from "@grpc/grpc-js";
import protobuf from "protobufjs";
import { type Client, linesOf, request, type Target } from "./client.ts";

/** The fields of etcd's messages that the suite uses. */
const { root } = protobuf.parse(
  `syntax = "proto3";
  message KeyValue { bytes key = 1; bytes value = 5; }
  message Put { bytes key = 1; bytes value = 2; int64 lease = 3; }
  message PutResponse {}
  message Range { bytes key = 1; bytes range_end = 2; bool serializable = 7; }
  message RangeResponse { repeated KeyValue kvs = 2; }
  message DeleteRange { bytes key = 1; }
  message DeleteRangeResponse { int64 deleted = 2; }
  message Compare { bytes key = 3; oneof operand { int64 version = 4; } }
  message Operation { Put request_put = 2; }
  message Txn { repeated Compare compare = 1; repeated Operation success = 2; }
  message TxnResponse { bool succeeded = 2; }
  message LeaseGrant { int64 TTL = 1; }
  message LeaseGrantResponse { int64 ID = 2; }
  message LeaseRevoke { int64 ID = 1; }
  message LeaseRevokeResponse {}
  message Create { bytes key = 1; int64 start_revision = 3; }
  message Event { KeyValue kv = 2; }
  message Watch { Create create_request = 1; }
  message WatchResponse { string cancel_reason = 6; repeated Event events = 11; }
  message Authenticate { string name = 1; string password = 2; }
  message AuthenticateResponse { string token = 2; }
  message RoleAdd { string name = 1; }
  message RoleAddResponse {}`,
  { keepCase: true },
);

const jsonPaths = {
  "KV/Put": "kv/put",
  "KV/Range": "kv/range",
  "KV/DeleteRange": "kv/deleterange",
  "KV/Txn": "kv/txn",
  "Lease/LeaseGrant": "lease/grant",
  "Lease/LeaseRevoke": "lease/revoke",
  "Watch/Watch": "watch",
  "Auth/Authenticate": "auth/authenticate",
  "Auth/RoleAdd": "auth/role/add",
};

type Method = keyof typeof jsonPaths;

/** Any response, in the JSON mapping of protobuf. */
interface Reply {
  readonly kvs?: readonly { key: string; value?: string }[];
  readonly events?: readonly [{ kv: { value: string } }];
  readonly deleted?: string;
  readonly succeeded?: boolean;
  readonly ID?: string;
  readonly token?: string;
  readonly cancel_reason?: string;
}

interface Channel {
  call(method: Method, message: object, token?: string): Promise<Reply>;
  watch(message: object, token?: string): AsyncIterable<Reply>;
  close(): void;
}

export async function etcdClient(target: Target, encoding: "gRPC" | "JSON"): Promise<Client> {
  const channel = encoding === "gRPC" ? grpcChannel(target) : jsonChannel(target);
  const { token } = target.login === undefined ? target : await channel.call("Auth/Authenticate", target.login);
  const call = (method: Method, message: object): Promise<Reply> => channel.call(method, message, token);
  return {
    put: (key, value, lease) => call("KV/Put", { key: btoa(key), value: btoa(value), lease }),
    async get(key, consistency) {
      const { kvs: [found] = [] } = await call("KV/Range", {
        key: btoa(key),
        ...(consistency && { serializable: true }),
      });
      return found === undefined ? null : atob(found.value ?? "");
    },
    list: async (start, end) =>
      ((await call("KV/Range", { key: btoa(start), range_end: btoa(end) })).kvs ?? []).map(({ key }) => atob(key)),
    delete: async (key) => Number((await call("KV/DeleteRange", { key: btoa(key) })).deleted ?? 0),
    putUnless: async (guard, key) =>
      (
        await call("KV/Txn", {
          compare: [{ key: btoa(guard), version: 0 }],
          success: [{ request_put: { key: btoa(key) } }],
        })
      ).succeeded === true,
    grant: async () => (await call("Lease/LeaseGrant", { TTL: 3600 })).ID ?? "",
    revoke: (ID) => call("Lease/LeaseRevoke", { ID }),
    async watch(key, revision) {
      for await (const reply of channel.watch(
        { create_request: { key: btoa(key), start_revision: revision } },
        token,
      )) {
        if (reply.cancel_reason !== undefined)
          throw errorOf(reply.cancel_reason.includes("permission denied") ? 7 : 2, reply.cancel_reason);
        if (reply.events !== undefined) return atob(reply.events[0].kv.value);
      }
      throw new Error("the watch ended");
    },
    addRole: (name) => call("Auth/RoleAdd", { name }),
    close: () => channel.close(),
  };
}

function errorOf(code: number, message: string): Error {
  const failures: Record<number, string> = { 3: "invalid", 7: "denied", 8: "quota", 16: "unauthenticated" };
  return new Error(
    message.includes("user name is empty") ? "unauthenticated" : (failures[code] ?? `${code}: ${message}`),
  );
}

function grpcChannel({ etcdPort, tls, space }: Target): Channel {
  const pem = (text?: string) => (text === undefined ? null : Buffer.from(text));
  const credentials =
    tls === null
      ? grpc.credentials.createInsecure()
      : grpc.credentials.createSsl(pem(tls.ca), pem(tls.key), pem(tls.cert));
  const client = new grpc.Client(`ipv4:127.0.0.1:${etcdPort}`, credentials, {
    "grpc.enable_http_proxy": 0,
    "grpc.use_local_subchannel_pool": 1,
    "grpc.ssl_target_name_override": "localhost",
  });
  const metadata = (token?: string) => grpc.Metadata.fromHttp2Headers({ "proa-space": space, token });
  return {
    call: (method, message, token) =>
      new Promise((resolve, reject) => {
        client.makeUnaryRequest(...codecOf(method), message, metadata(token), (error, reply) => {
          if (error === null) resolve(reply ?? {});
          else reject(errorOf(error.code, error.details));
        });
      }),
    async *watch(message, token) {
      const stream = client.makeBidiStreamRequest(...codecOf("Watch/Watch"), metadata(token));
      stream.on("error", () => undefined).write(message); // cancelling emits an error
      try {
        yield* stream as AsyncIterable<Reply>;
      } finally {
        stream.cancel();
      }
    },
    close: () => client.close(),
  };
}

function codecOf(method: Method) {
  const name = method.slice(method.indexOf("/") + 1);
  const [input, output] = [root.lookupType(name), root.lookupType(`${name}Response`)];
  return [
    `/etcdserverpb.${method}`,
    (message: object) => Buffer.from(input.encode(input.fromObject(message)).finish()),
    (bytes: Buffer): Reply => output.toObject(output.decode(bytes), { longs: String, bytes: String }),
  ] as const;
}

function jsonChannel(target: Target): Channel {
  const post = async (method: Method, message: object, token?: string, signal: AbortSignal | null = null) => {
    const headers = { "proa-space": target.space, ...(token !== undefined && { authorization: token }) };
    const response = await request(target, target.etcdPort, `/v3/${jsonPaths[method]}`, {
      method: "POST",
      headers,
      body: JSON.stringify(message),
      signal,
    });
    if (response.ok) return response;
    const text = await response.text();
    const error = JSON.parse(text) as { code: number; message?: string };
    throw errorOf(error.code, error.message ?? text);
  };
  return {
    call: async (method, message, token) => (await (await post(method, message, token)).json()) as Reply,
    async *watch(message, token) {
      for await (const line of linesOf((signal) => post("Watch/Watch", message, token, signal)))
        yield (JSON.parse(line) as { result: Reply }).result;
    },
    close: () => undefined,
  };
}
