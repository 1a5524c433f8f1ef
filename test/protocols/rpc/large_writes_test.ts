/** Frames with more operations than one turn can check. */
import { expect, test } from "bun:test";
import type { RpcOutcome } from "../../../src/client/rpc/connection.ts";
import { ByteReader } from "../../../src/lib/bytes/byte_reader.ts";
import { readResult, writeOnce } from "../../../src/wire/mod.ts";
import { type Encode, encoded, put } from "../../service/policy_cluster.ts";
import { basic, enableUsers, send } from "../../service/users.ts";
import { type TestNode, withSingleNode } from "../../cluster/single_node.ts";
import { ask, connectRpc, rpcRequest } from "../../service/rpc_calls.ts";

const count = 33_000;
const puts: Encode = (writer) => {
  for (let at = 0; at < count; at++) put(`app/${at}`)(writer);
};

type Write = (count: number, ...commands: Encode[]) => Promise<RpcOutcome>;

function withWriter(use: (write: Write, node: TestNode) => Promise<void>, space = "default"): Promise<void> {
  return withSingleNode({ hasFastPasswords: true }, async (single) => {
    await enableUsers(single);
    const { url } = single;
    if (space !== "default") {
      await send(url, "POST /v1/spaces", { headers: basic("root"), body: { name: space, quota_bytes: 200_000 } });
      const grant = [{ access: "write", space, start: "" }];
      await send(url, "PATCH /v1/roles/writing", { headers: basic("root"), body: { grant } });
    }
    using connection = connectRpc(single, { space, ...basic("writer") });
    const write: Write = (count, ...commands) =>
      ask(connection, rpcRequest("write", encoded(...commands), { count, timeoutMs: 50_000 }));
    await use(write, single);
  });
}

function revisionsOf(outcome: RpcOutcome): readonly number[] {
  const revisions: number[] = [];
  if (outcome.kind !== "done") throw new Error(JSON.stringify(outcome));
  for (const reader = new ByteReader(outcome.response.body); reader.remaining > 0;)
    revisions.push(readResult(reader).revision);
  return revisions;
}

test("a large frame is written in order, before the next frame of its connection", () =>
  withWriter(async (write) => {
    const [large, next] = await Promise.all([write(count, puts), write(1, put("app/next"))]);
    expect(revisionsOf(large)).toEqual(Array.from({ length: count }, (_, at) => at + 2));
    expect(revisionsOf(next)).toEqual([count + 2]);
  }));

test("a large frame has no effect if its last command is forbidden or corrupt, or if its count is wrong", () =>
  withWriter(async (write, { node }) => {
    const outcomes = [
      await write(count + 1, puts, put("secret")),
      await write(count + 1, puts, (writer) => writer.u8(1)),
      await write(count + 1, puts),
      await write(1, (writer) => writeOnce(writer, { born: 1, session: "s", seq: 1, commands: encoded(puts) })),
    ];
    const codes = outcomes.map((outcome) => outcome.kind === "refused" && outcome.error.code);
    expect(codes).toEqual(["FORBIDDEN", "INVALID_REQUEST", "INVALID_REQUEST", "TOO_LARGE"]);
    expect(node.view(0).revision).toBe(1);
  }));

test("the outcome of a large frame is unknown if the quota stops it halfway", () =>
  withWriter(async (write) => {
    const outcome = await write(count, puts);
    expect(outcome).toMatchObject({ kind: "refused", response: { status: "unknown" } });
  }, "small"));
