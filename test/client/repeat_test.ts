/** Retries of library writes under one request id: resent requests, session renewal and the reported outcome. */
import { expect, test } from "bun:test";
import { assert } from "../../src/lib/assert.ts";
import { ByteWriter } from "../../src/lib/bytes/byte_writer.ts";
import { type ErrorCode, ProaError } from "../../src/lib/errors.ts";
import { CommandCursor, decodeOnce, writeResult } from "../../src/wire/mod.ts";
import type { ResultStatus, RpcRequest } from "../../src/wire/mod.ts";
import type { ServerWebSocket } from "../../src/net/http/types.ts";
import { connect, UnknownOutcomeError } from "../../src/mod.ts";
import type { Client } from "../../src/mod.ts";
import { answer, answerWith, StubServer } from "../service/stub_server.ts";
import type { Behaviour } from "../service/stub_server.ts";
import { beforeFirstElection } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";

/** One request with an id, as it arrived. */
interface Asked {
  readonly id: string;
  readonly commands: string;
}

function askedIn({ body }: Pick<RpcRequest, "body">): Asked {
  const cursor = new CommandCursor(body);
  assert(cursor.next() && cursor.kind === "once", "writes of the library have an id");
  const { born, session, seq, commands } = decodeOnce(cursor.body());
  return { id: `${born}-${session}.${seq}`, commands: String(commands) };
}

/** Answers a write with an id. */
function answerOnce(socket: ServerWebSocket, asked: RpcRequest, status: ResultStatus = "ok", appliedIndex = 7): void {
  const cursor = new CommandCursor(asked.body);
  cursor.next();
  const results = new ByteWriter();
  for (const command = new CommandCursor(decodeOnce(cursor.body()).commands); command.next();) {
    writeResult(results, { status: "ok", revision: 2, modRevision: 2, changed: 1 });
  }
  const result = { status, revision: 2, modRevision: 0, changed: 0, ...(status === "ok" && { body: results.take() }) };
  answer(socket, asked, "ok", (writer) => writeResult(writer, result), { revision: 2, appliedIndex });
}

async function withStub(
  behaviour: Behaviour,
  use: (client: Client, asked: () => readonly Asked[]) => Promise<void>,
): Promise<void> {
  await beforeFirstElection(
    async (cluster) => {
      const server = new StubServer(behaviour);
      await cluster.setHandlers(1, server.handlers);
      using client = connect({ endpoints: [cluster.endpoint(1)], timeoutMs: 20_000 });
      await use(client, () => server.requests.map(askedIn));
    },
    { nodes: 1 },
  );
}

async function unknown(promise: Promise<unknown>): Promise<UnknownOutcomeError> {
  const error = await rejection(promise);
  assert(error instanceof UnknownOutcomeError, `expected an UnknownOutcomeError, not ${String(error)}`);
  return error;
}

/** Does to the first requests what is listed, and answers the others. */
function first(...behaviours: readonly Behaviour[]): Behaviour {
  let at = 0;
  return (socket, request) => {
    const behaviour = behaviours[at++] ?? answerOnce;
    behaviour(socket, request);
  };
}

const failWith =
  (status: Parameters<typeof answerWith>[2], code: ErrorCode): Behaviour =>
  (socket, request) =>
    answerWith(socket, request, status, new ProaError(code, "Cannot write"));
const cut: Behaviour = (socket) => socket.close(1011, "gone");
const tellUnknown = failWith("unknown", "OUTCOME_UNKNOWN");
const refuse = failWith("notApplied", "NO_LEADER");
const deny = failWith("notApplied", "FORBIDDEN");

test("a write that was not answered is sent again unchanged, with the same id, until a response arrives", () =>
  withStub(first(cut, tellUnknown, refuse, cut), async (client, asked) => {
    const written = await Promise.all([client.put("a", "1"), client.delete("b")]);
    expect(written.map(({ revision }) => revision)).toEqual([2, 2]);
    expect(asked().length).toBe(5);
    expect(new Set(asked().map(({ id, commands }) => `${id} ${commands}`)).size).toBe(1);
    expect(asked()[0]?.id).toMatch(/^1-[0-9a-f]{20}\.1$/);
    await client.deleteRange({ start: "c", end: "d" });
    expect(asked().at(-1)?.id).toMatch(/^1-[0-9a-f]{20}\.2$/);
  }));

test("mutating a buffer after aborting its call does not change the retried request", () => {
  let react: Behaviour = () => undefined;
  return withStub(
    (socket, request) => react(socket, request),
    async (client, asked) => {
      const value = new TextEncoder().encode("before");
      const stop = new AbortController();
      const impatient = client.put("a", value, { signal: stop.signal });
      const patient = client.put("b", "2");
      await until(() => asked().length === 1);
      stop.abort(new Error("changed my mind"));
      value.fill(0);
      expect(String((await unknown(impatient)).cause)).toBe("Error: changed my mind");
      react = answerOnce;
      expect((await patient).revision).toBe(2);
      expect(asked().length).toBe(2);
      expect(asked()[1]).toEqual(asked()[0]);
    },
  );
});

test("a write with an unknown outcome stays unknown if its retry is denied", async () => {
  for (const loss of [cut, tellUnknown])
    await withStub(first(loss, deny), async (client) =>
      expect((await unknown(client.put("a", "1"))).applied).toBe("unknown"),
    );
});

test("aborted calls are not retried after a rejection, and the remaining calls get a new id", () => {
  let refuseIt = (): void => undefined;
  const later: Behaviour = (socket, request) => void (refuseIt = () => refuse(socket, request));
  return withStub(first(later), async (client, asked) => {
    const stop = new AbortController();
    const impatient = client.put("a", "1", { signal: stop.signal });
    const patient = client.put("b", "2");
    await until(() => asked().length === 1);
    stop.abort(new Error("changed my mind"));
    await unknown(impatient);
    refuseIt();
    expect((await patient).revision).toBe(2);
    expect(asked().map(({ id }) => id.split(".")[1])).toEqual(["1", "2"]);
    expect((asked()[1]?.commands.length ?? 0) < (asked()[0]?.commands.length ?? 0)).toBe(true);
  });
});

test("an expired session is renewed for a first attempt, and is an error for a retry", () => {
  const expired: Behaviour = (socket, request) => answerOnce(socket, request, "requestExpired", 5000);
  const unborn: Behaviour = (socket, request) => answerOnce(socket, request, "requestUnborn", 4000);
  return withStub(first(expired, unborn, answerOnce, cut, expired), async (client, asked) => {
    expect((await client.put("a", "1")).ok).toBe(true);
    expect(asked().map(({ id }) => id.split("-")[0])).toEqual(["1", "5000", "4000"]);
    expect(new Set(asked().map(({ commands }) => commands)).size).toBe(1);
    const error = await unknown(client.put("a", "2"));
    expect([error.code, error.applied]).toEqual(["REQUEST_EXPIRED", "unknown"]);
    expect(asked().length).toBe(5);
    expect(asked()[4]).toEqual(asked()[3]);
  });
});

test("a rejection after a lost response leaves the outcome unknown", () =>
  withStub(first(cut, failWith("invalid", "TOO_LARGE")), async (client, asked) => {
    const { code, tried } = await unknown(client.put("a", "1"));
    expect([code, tried.length, asked().length]).toEqual(["OUTCOME_UNKNOWN", 2, 2]);
  }));

test("a write that never gets a response has an unknown outcome at its deadline", () =>
  withStub(
    () => undefined,
    async (client, asked) => {
      const error = await unknown(client.put("a", "1", { timeoutMs: 400 }));
      expect([error.code, error.tried.at(-1)]).toEqual(["OUTCOME_UNKNOWN", "no response in time"]);
      expect(asked().length).toBeGreaterThan(0);
      expect(new Set(asked().map(({ id }) => id)).size).toBe(1);
    },
  ));

test("a write with an unknown outcome is not repeated in a restored cluster", async () => {
  const server = await StubServer.start(
    first((socket) => {
      server.clusterId = "f".repeat(32);
      socket.close(1001, "");
    }),
  );
  try {
    using client = connect({ endpoints: [server.endpoint], timeoutMs: 20_000 });
    expect((await unknown(client.put("a", "1"))).tried.at(-1)).toContain("restored or replaced");
    expect(server.requests.length).toBe(1);
    expect((await client.put("a", "2")).ok).toBe(true);
  } finally {
    await server.server.stop();
  }
});

test("a write that was only rejected continues in a restored cluster", () =>
  beforeFirstElection(
    async (cluster) => {
      const server = new StubServer(
        first((socket, request) => {
          server.clusterId = "f".repeat(32);
          refuse(socket, request);
          cut(socket, request);
        }),
      );
      await cluster.setHandlers(1, server.handlers);
      using client = connect({ endpoints: [cluster.endpoint(1)] });
      expect((await client.put("a", "1")).ok).toBe(true);
    },
    { nodes: 1 },
  ));

test("after every sequence of attempts, a failed write is unknown exactly if one of them was lost", () => {
  const unborn: Behaviour = (socket, request) => answerOnce(socket, request, "requestUnborn");
  const failures = [cut, tellUnknown, refuse];
  const sequences = failures.flatMap((one) => [[one], ...failures.map((other) => [one, other])]);
  let script: Behaviour[] = [];
  return withStub(
    (socket, request) => (script.shift() ?? refuse)(socket, request),
    async (client) => {
      for (const sequence of sequences) {
        for (const ending of [deny, failWith("invalid", "FORBIDDEN"), unborn, refuse]) {
          script = [...sequence, ending, ending, ending];
          const errors = await Promise.all(
            ["a", "b"].map((key) => rejection(client.put(key, "", { timeoutMs: 1000 }))),
          );
          const applied = sequence.every((attempt) => attempt === refuse) ? "no" : "unknown";
          expect(
            errors.map((error) => error.applied),
            `failures ${sequence.map((one) => failures.indexOf(one)).join()}`,
          ).toEqual([applied, applied]);
        }
      }
    },
  );
});

test("reads of the same tick each keep their own consistency", () =>
  withStub(
    (socket, request) => answerWith(socket, request, "notApplied", new ProaError("FORBIDDEN", request.consistency)),
    async (client) => {
      const levels = ["stale", "linearizable", "stale"] as const;
      const errors = await Promise.all(levels.map((consistency) => rejection(client.get("k", { consistency }))));
      expect(errors.map(({ message }) => message)).toEqual(levels);
    },
  ));
