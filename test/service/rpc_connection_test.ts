/** The /rpc client against servers that hang, disconnect, send garbage or are down: which requests count as sent. */
import { expect, test } from "bun:test";
import { type RpcConnection } from "../../src/client/rpc/connection.ts";
import { assert } from "../../src/lib/assert.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { answerOk, answerWith, StubServer } from "./stub_server.ts";
import type { Behaviour } from "./stub_server.ts";
import { until } from "../helpers/until.ts";
import { ask, connectRpc, type Request, rpcRequest } from "./rpc_calls.ts";
import { silentServer, withServers } from "../client/foreign_server.ts";

/** A write whose body is one byte. */
function request(byte = 7, timeoutMs = 5000): Request {
  return rpcRequest("write", Uint8Array.of(byte), { timeoutMs });
}

async function withServer(
  behaviour: Behaviour,
  use: (server: StubServer, connection: RpcConnection) => Promise<void>,
): Promise<void> {
  const server = await StubServer.start(behaviour);
  try {
    using connection = connectRpc(server);
    await use(server, connection);
  } finally {
    await server.server.stop();
  }
}

test("requests share a connection, and responses may arrive in any order", () => {
  const waiting: (() => void)[] = [];
  const backwards: Behaviour = (socket, asked) => {
    waiting.push(() => answerOk(socket, asked));
    if (waiting.length === 3) for (const answer of waiting.reverse()) answer();
  };
  return withServer(backwards, async (server, connection) => {
    const outcomes = await Promise.all([1, 2, 3].map((byte) => ask(connection, request(byte))));
    expect(outcomes.map((outcome) => (outcome.kind === "done" ? [...outcome.response.body] : outcome.kind))).toEqual([
      [1],
      [2],
      [3],
    ]);
    expect(server.opened).toBe(1);
    expect(server.requests.map(({ kind, count, timeoutMs }) => [kind, count, timeoutMs])).toEqual(
      [1, 2, 3].map(() => ["write", 1, 5000]),
    );
  });
});

test("a rejection carries the node's error", () =>
  withServer(
    (socket, asked) => {
      answerWith(socket, asked, "notApplied", new ProaError("OVERLOADED", "Cannot write: too much"));
    },
    async (_server, connection) => {
      const outcome = await ask(connection, request());
      assert(outcome.kind === "refused", "expected a refusal");
      expect([outcome.response.status, outcome.error.code, outcome.error.applied]).toEqual([
        "notApplied",
        "OVERLOADED",
        "no",
      ]);
    },
  ));

test("a request is reported as not sent if the connection is refused", async () => {
  const server = await StubServer.start(() => undefined);
  const { endpoint } = server;
  await server.server.stop();
  using connection = connectRpc({ endpoint });
  for (let attempt = 0; attempt < 2; attempt++) expect((await ask(connection, request())).kind).toBe("notSent");
  expect(connection.inFlight).toBe(0);
});

test("a request is reported as not sent if connecting times out", () =>
  withServers([silentServer()], async (silent) => {
    using connection = connectRpc(silent, { connectTimeoutMs: 50 });
    const notSent = { kind: "notSent", cause: "timeout" };
    expect(await ask(connection, request())).toEqual({ ...notSent, reason: "no connection within 50 ms" });
    expect(await ask(connection, request(7, 20))).toEqual({ ...notSent, reason: "no connection in time" });
  }));

test("in-flight requests are lost when the connection closes, and the next request reconnects", () =>
  withServer(
    (socket, asked) => {
      if (asked.body[0] === 0) socket.close(1011, "broken");
      else if (asked.body[0] !== 1) answerOk(socket, asked);
    },
    async (server, connection) => {
      const unanswered = ask(connection, request(1));
      const lost = { kind: "lost", cause: "connection_lost", reason: "the connection was closed: broken" } as const;
      expect(await ask(connection, request(0))).toEqual(lost);
      expect(await unanswered).toEqual(lost);
      expect((await ask(connection, request(2))).kind).toBe("done");
      expect(server.opened).toBe(2);
      expect(server.requests.length).toBe(3); // nothing was sent twice
    },
  ));

test("the connection is closed if the node sends nothing before a request times out", () =>
  withServer(
    (socket, asked) => {
      if (asked.body[0] !== 1) answerOk(socket, asked);
    },
    async (server, connection) => {
      await ask(connection, request(2)); // opens the connection
      const other = ask(connection, request(1, 60_000));
      const lost = { kind: "lost", cause: "timeout", reason: "no response in time" };
      expect([await ask(connection, request(1, 50)), await other]).toEqual([lost, lost]);
      expect((await ask(connection, request(2))).kind).toBe("done");
      expect(server.opened).toBe(2);
    },
  ));

test("one late response does not close an otherwise responsive connection", () => {
  const late: (() => void)[] = [];
  const holdsBackOnes: Behaviour = (socket, asked) => {
    if (asked.body[0] === 1) late.push(() => answerOk(socket, asked));
    else answerOk(socket, asked);
  };
  return withServer(holdsBackOnes, async (server, connection) => {
    const slow = ask(connection, request(1, 100));
    await until(() => late.length === 1);
    expect((await ask(connection, request(2))).kind).toBe("done");
    expect((await slow).kind).toBe("lost");
    for (const answer of late) answer(); // nobody waits for it any more
    expect((await ask(connection, request(2))).kind).toBe("done");
    expect(server.opened).toBe(1);
  });
});

test("the connection is closed if the server uses another protocol", () =>
  withServer(
    (socket) => {
      socket.send(Uint8Array.of(9, 9, 9));
    },
    async (_server, connection) => {
      expect(await ask(connection, request())).toEqual({
        kind: "lost",
        cause: "not_proa",
        reason: "the node sent unknown version 9",
      });
    },
  ));

test("closing the connection fails each in-flight request exactly once", () =>
  withServer(
    () => undefined,
    async (server, connection) => {
      const sent = ask(connection, request());
      await until(() => server.requests.length === 1);
      connection.close();
      expect((await sent).kind).toBe("lost");
      expect(await ask(connection, request())).toEqual({ kind: "notSent", reason: "the connection was closed" });
    },
  ));

test("the caller may reuse the body buffer as soon as request returns", () =>
  withServer(answerOk, async (_server, connection) => {
    const body = Uint8Array.of(1, 2, 3);
    const first = ask(connection, rpcRequest("write", body)); // waits for the connection
    body.fill(9);
    const outcome = await first;
    assert(outcome.kind === "done", "expected an answer");
    expect([...outcome.response.body]).toEqual([1, 2, 3]);
    const second = ask(connection, rpcRequest("write", body)); // goes to the socket at once
    body.fill(7);
    const again = await second;
    assert(again.kind === "done", "expected an answer");
    expect([...again.response.body]).toEqual([9, 9, 9]);
  }));
