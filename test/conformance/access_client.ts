/** Sends a sample call over each protocol that serves it, and records everything that the node returns. */
import * as grpc from "@grpc/grpc-js";
import { connect } from "node:net";
import { RpcConnection, type RpcOutcome } from "../../src/client/rpc/connection.ts";
import { plainHttp } from "../../src/client/security.ts";
import { pathInSpace } from "../../src/client/space_path.ts";
import { ByteWriter } from "../../src/lib/byte_writer.ts";
import { writeMessage } from "../../src/protocols/etcd/proto/binary.ts";
import { messageOfJson } from "../../src/protocols/etcd/proto/json.ts";
import { systemClock } from "../../src/runtime/system_clock.ts";
import type { RpcRequest } from "../../src/wire/mod.ts";
import type { Sample } from "./access_calls.ts";
import { etcdMethods, restRoutes } from "./call_names.ts";
import type { Target } from "./client.ts";

export interface Attempt {
  readonly protocol: string;
  /** `served`, `denied`, `invalid`, or another failure such as a timeout. */
  readonly outcome: Promise<string>;
  /** Everything received so far. A stream stays open after its outcome. */
  received: string;
}

const grpcOutcomes: Readonly<Record<number, string>> = { 0: "served", 7: "denied", 16: "denied" };
/** A denial inside a response, as for a watch, an anonymous etcd call or one operation of a batch. */
const denial = /permission denied|user name is empty|invalid auth token|"code":"FORBIDDEN"/;

export class AccessClient {
  private readonly channel: grpc.Client;
  private readonly connection: RpcConnection;
  private readonly closers: (() => void)[] = [];

  constructor(
    private readonly target: Target,
    private readonly timeoutMs: number,
  ) {
    const { port, etcdPort, space, token } = target;
    this.channel = new grpc.Client(`127.0.0.1:${etcdPort}`, grpc.credentials.createInsecure(), {
      "grpc.enable_http_proxy": 0,
      "grpc.use_local_subchannel_pool": 1,
    });
    this.connection = new RpcConnection({
      ...{ endpoint: `127.0.0.1:${port}`, timers: systemClock, connectTimeoutMs: timeoutMs, space },
      ...{ authorization: token === undefined ? null : `Bearer ${token}`, security: plainHttp },
    });
  }

  /** Empty if the call does not exist in the space of this client. */
  send(name: string, sample: Sample): readonly Attempt[] {
    const { port, etcdPort, space } = this.target;
    const [first = "", second = "", third = ""] = name.split(" ");
    if (first === "frame") return [this.frame(second as RpcRequest["kind"], sample)];
    if (first === "etcd") return space === "default" ? [this.http("etcd", etcdPort, `GET ${third}`)] : [];
    const method = etcdMethods.find(({ path }) => path === name);
    if (method === undefined) {
      if (space !== "default" && restRoutes.find(({ path }) => path === second)?.inSpaces !== true) return [];
      return [this.http("REST", port, `${first} ${pathInSpace(sample.path ?? second, space)}`, sample.body)];
    }
    if (space !== "default" && /Auth|Cluster/.test(name)) return [];
    const body = sample.body ?? {};
    const writer = new ByteWriter();
    writeMessage(writer, method.request, messageOfJson(method.request, body));
    const json = method.http.slice(0, 1).map((path) => this.http("etcd JSON", etcdPort, `POST ${path}`, body));
    return [this.grpc(name, Buffer.from(writer.peek())), ...json];
  }

  close(): void {
    for (const close of this.closers) close();
    this.channel.close();
    this.connection.close();
  }

  /** On a socket of its own, because `fetch` limits the number of concurrent requests. */
  private http(protocol: string, port: number, line: string, body?: unknown): Attempt {
    const { token, space } = this.target;
    const text = body === undefined ? "" : JSON.stringify(body);
    const headers = [
      ...["host: 127.0.0.1", "connection: close", `content-length: ${text.length}`, `proa-space: ${space}`],
      `x-proa-timeout-ms: ${this.timeoutMs}`,
      ...(token === undefined ? [] : [`authorization: Bearer ${token}`]),
    ];
    const { promise: outcome, resolve } = Promise.withResolvers<string>();
    const attempt = { protocol, outcome, received: "" };
    const socket = connect(port, "127.0.0.1").setEncoding("latin1");
    this.closers.push(() => socket.destroy());
    socket.write(`${line} HTTP/1.1\r\n${headers.join("\r\n")}\r\n\r\n${text}`);
    const judge = (): void => resolve(httpOutcome(attempt.received));
    const timer = setTimeout(judge, this.timeoutMs);
    this.closers.push(() => clearTimeout(timer));
    socket.on("close", judge).on("error", judge);
    socket.on("data", (data: string) => {
      attempt.received += data;
      // The JSON gateway may send status 200 before the result is known.
      if (/text\/event-stream|"(result|error)"/.test(attempt.received)) judge();
    });
    return attempt;
  }

  private grpc(path: string, message: Buffer): Attempt {
    const { token, space } = this.target;
    const metadata = new grpc.Metadata();
    metadata.set("proa-space", space);
    if (token !== undefined) metadata.set("token", token);
    const same = (bytes: Buffer): Buffer => bytes;
    const stream = this.channel.makeServerStreamRequest(path, same, same, message, metadata, {
      deadline: Date.now() + this.timeoutMs,
    });
    this.closers.push(() => stream.cancel());
    const { promise: outcome, resolve } = Promise.withResolvers<string>();
    const attempt = { protocol: "etcd gRPC", outcome, received: "" };
    stream.on("data", (data: Buffer) => {
      attempt.received += data.toString("latin1");
      resolve(denial.test(attempt.received) ? "denied" : "served");
    });
    stream.on("error", ({ code, details }: grpc.ServiceError) => {
      attempt.received += details;
      resolve(denial.test(details) ? "denied" : (grpcOutcomes[code] ?? (code === 3 ? "invalid" : details)));
    });
    stream.on("end", () => resolve("served"));
    return attempt;
  }

  private frame(kind: RpcRequest["kind"], { frame }: Sample): Attempt {
    const writer = new ByteWriter();
    frame?.encode(writer);
    const request = {
      ...{ kind, consistency: frame?.consistency ?? "linearizable", hops: 0, group: 0 },
      ...{ timeoutMs: this.timeoutMs, count: kind === "status" ? 0 : 1, body: writer.take() },
    } as const;
    const attempt = {
      protocol: "/rpc",
      received: "",
      outcome: new Promise<RpcOutcome>((resolve) => this.connection.request(request, resolve)).then((outcome) => {
        if (outcome.kind === "refused") return outcome.error.exit === 8 ? "denied" : outcome.error.code;
        if (outcome.kind !== "done") return outcome.reason;
        attempt.received = Buffer.from(outcome.response.body).toString("latin1");
        return "served";
      }),
    };
    return attempt;
  }
}

function httpOutcome(response: string): string {
  const status = Number(/^HTTP\/1\.1 (\d+)/.exec(response)?.[1] ?? 0);
  if (status === 401 || status === 403 || denial.test(response)) return "denied";
  if (status === 400) return "invalid";
  if (/"error":(\{"code"|")/.test(response)) return "failed";
  const isPending = /chunked/.test(response) && /application\/json/.test(response) && !response.includes('"header"');
  if (isPending) return "cut off"; // a late error of the JSON gateway can only close the connection
  return status === 200 ? "served" : `status ${status}`;
}
