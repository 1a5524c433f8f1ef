/** The most frequent requests, in the bytes that the client library sends. */
import { RpcConnection } from "../../client/rpc/connection.ts";
import { plainHttp } from "../../client/security.ts";
import { written } from "../../lib/byte_writer.ts";
import type { NodeId } from "../../raft/mod.ts";
import { groupZero } from "../../service/group.ts";
import { keyBytes, writeGet, writeOnce, writePut } from "../../wire/mod.ts";
import { hostOf, ports, type ScratchCluster } from "./scratch_cluster.ts";

/** Sends the request with this number. Resolves to whether the node executed it. */
export type ScratchRequest = (number: number) => Promise<boolean>;

const timeoutMs = 5000;

/** Some keys are new and others are overwritten. */
export const keyOf = (number: number): Uint8Array => keyBytes(`/scratch/${(number * number) % 2003}`);
/** Every sixteenth value is large enough for a segment. */
export const valueOf = (number: number): Uint8Array =>
  new Uint8Array(number % 16 === 0 ? 1500 : 16 + ((number * 37) % 400));

/** A put with a request id, and a get. */
export function libraryRequests(
  { clock, platform }: ScratchCluster,
  { id, token }: { readonly id: NodeId; readonly token: string | null },
  running: AsyncDisposableStack,
): readonly ScratchRequest[] {
  const connection = new RpcConnection({
    ...{ platform, timers: clock, connectTimeoutMs: timeoutMs, security: plainHttp },
    endpoint: `${hostOf(id)}:${ports.service}`,
    authorization: token === null ? null : `Bearer ${token}`,
  });
  running.defer(() => connection.close());
  const send = (kind: "write" | "read", body: Uint8Array): Promise<boolean> =>
    new Promise((resolve) => {
      const header = { kind, consistency: "linearizable", hops: 0, group: groupZero, timeoutMs, count: 1 } as const;
      connection.request({ ...header, hasLargeValue: false, body }, (outcome) => resolve(outcome.kind === "done"));
    });
  return [
    (number) => {
      const commands = written(writePut, { key: keyOf(number), value: valueOf(number), ifRevision: null });
      return send(
        "write",
        written(writeOnce, { born: Math.floor(number / 1000), session: "scratch", seq: number + 1, commands }),
      );
    },
    (number) => send("read", written(writeGet, keyOf(number))),
  ];
}
