/** The most frequent requests, in the bytes that etcd's Go client sends. */
import { type ByteWriter, written } from "../../lib/byte_writer.ts";
import { frameFlags, FrameReader, frameTypes, preface, writeFrameHeader, writeString } from "../../net/http2/mod.ts";
import {
  Compare,
  compareResults,
  compareTargets,
  encodeMessage,
  PutRequest,
  RangeRequest,
  writeBytes,
} from "../../protocols/etcd/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { keyOf, type ScratchRequest, valueOf } from "./library_requests.ts";
import { hostOf, ports, type ScratchCluster } from "./scratch_cluster.ts";

/** A put, a get, and the compare-and-swap of Kubernetes. */
export function etcdRequests(
  { network }: ScratchCluster,
  { id, token }: { readonly id: NodeId; readonly token: string | null },
): readonly ScratchRequest[] {
  const client = new GrpcClient(network, `${hostOf(id)}:${ports.etcd}`, token);
  const put = (number: number): Uint8Array => encodeMessage(PutRequest, { key: keyOf(number), value: valueOf(number) });
  const get = (number: number): Uint8Array => encodeMessage(RangeRequest, { key: keyOf(number) });
  const swap = (writer: ByteWriter, number: number): void => {
    const result = compareResults.indexOf(number % 4 === 0 ? "EQUAL" : "LESS"); // some fail
    const compare = { key: keyOf(number), target: compareTargets.indexOf("MOD"), result, mod_revision: number + 1 };
    writeBytes(writer, 1, encodeMessage(Compare, compare));
    writeBytes(writer, 2, written(writeBytes, 2, put(number))); // success
    writeBytes(writer, 3, written(writeBytes, 1, get(number))); // failure
  };
  return [
    (number) => client.call("Put", put(number)),
    (number) => client.call("Range", get(number)),
    (number) => client.call("Txn", written(swap, number)),
  ];
}

/** The first index of the dynamic table of HPACK (RFC 7541). */
const dynamicIndexMin = 62;

/** Unary calls of the KV service. It sends too little to need flow control. */
class GrpcClient {
  private readonly send: (bytes: Uint8Array) => void;
  private readonly calls = new Map<number, (hasResponse: boolean) => void>();
  /** The header fields in the server's dynamic table, newest first. */
  private readonly table: string[] = [];
  private nextStream = 1;

  constructor(
    network: ScratchCluster["network"],
    private readonly endpoint: string,
    private readonly token: string | null,
  ) {
    const reader = new FrameReader();
    this.send = network.connect(endpoint, (bytes) => {
      reader.push(bytes);
      for (let frame = reader.next(); frame !== null; frame = reader.next()) {
        const isEnd = frame.type === frameTypes.headers && (frame.flags & frameFlags.endStream) !== 0;
        if (frame.type === frameTypes.data || isEnd) this.calls.get(frame.stream)?.(!isEnd);
        if (isEnd) this.calls.delete(frame.stream);
      }
    });
    this.send(
      written((writer) => {
        writer.latin1(preface);
        writeFrame(writer, frameTypes.settings, 0, 0, new Uint8Array(0));
        writeFrame(writer, frameTypes.settings, frameFlags.ack, 0, new Uint8Array(0));
      }),
    );
  }

  async call(method: string, message: Uint8Array): Promise<boolean> {
    const stream = this.nextStream;
    this.nextStream += 2;
    const body = written((writer) => {
      writer.u8(0);
      writer.u32(message.length);
      writer.bytes(message);
    });
    const response = new Promise<boolean>((resolve) => this.calls.set(stream, resolve));
    this.send(
      written((writer) => {
        writeFrame(writer, frameTypes.headers, frameFlags.endHeaders, stream, this.headersOf(method));
        writeFrame(writer, frameTypes.data, frameFlags.endStream, stream, body);
      }),
    );
    const hasResponse = await response;
    // The Go client estimates the bandwidth after each response.
    this.send(
      written((writer) => {
        writeFrame(writer, frameTypes.windowUpdate, 0, 0, Uint8Array.of(0, 0, 16, 0));
        writeFrame(writer, frameTypes.ping, 0, 0, new Uint8Array(8));
      }),
    );
    return hasResponse;
  }

  /** Sends each field once, and later its index. */
  private headersOf(method: string): Uint8Array {
    const fields = {
      ...{ ":method": "POST", ":scheme": "http", ":path": `/etcdserverpb.KV/${method}`, ":authority": this.endpoint },
      ...{ "content-type": "application/grpc", te: "trailers", ...(this.token !== null && { token: this.token }) },
    };
    return written((writer) => {
      for (const field of Object.entries(fields)) {
        const position = this.table.indexOf(field.join());
        writer.u8(position === -1 ? 0x40 : 0x80 | (dynamicIndexMin + position));
        if (position !== -1) continue;
        this.table.unshift(field.join());
        for (const text of field) writeString(writer, text);
      }
    });
  }
}

function writeFrame(writer: ByteWriter, type: number, flags: number, stream: number, payload: Uint8Array): void {
  writeFrameHeader(writer, { type, flags, stream, length: payload.length });
  writer.bytes(payload);
}
