/** A follower forwards a write to a leader that fails in various ways. No write may be applied twice. */
import { expect, test } from "bun:test";
import { ProaError } from "../../src/lib/errors.ts";
import { withSlowProxy } from "../helpers/slow_proxy.ts";
import { expectFields } from "./expect_fields.ts";
import { errorOf, withCluster } from "./service_cluster.ts";
import type { ServiceCluster } from "./service_cluster.ts";
import { answerOk, answerWith, StubServer } from "./stub_server.ts";
import type { Behaviour } from "./stub_server.ts";

interface Scene {
  readonly stub: StubServer;

  readonly put: (timeoutMs: number) => Promise<Response>;
}

const limits = { retryMs: 200 };
/** Ends just before the third attempt. A write that is forwarded right at its deadline has an unknown outcome. */
const twoAttemptsMs = 2 * limits.retryMs - 5;

/** A cluster whose followers reach `behaviour` where they expect the leader. */
function withStub(behaviour: Behaviour, use: (scene: Scene) => Promise<void>): Promise<void> {
  return withCluster(
    3,
    async (cluster: ServiceCluster) => {
      const leader = await cluster.leader();
      const { url } = await cluster.follower();
      const stub = await StubServer.start(behaviour);
      cluster.redirect(leader.id, stub.endpoint);
      const put = (timeoutMs: number): Promise<Response> =>
        fetch(`${url}/v1/kv/k`, { method: "PUT", body: "v", headers: { "X-Proa-Timeout-Ms": String(timeoutMs) } });
      try {
        await use({ stub, put });
        if (stub.requests.length > 0) expect(stub.requests[0]?.hops).toBe(1);
      } finally {
        await stub.server.stop();
      }
    },
    limits,
  );
}

function error(
  code: "NOT_LEADER" | "TRANSFERRING" | "TOO_MANY_HOPS" | "STOPPING" | "OVERLOADED" | "OUTCOME_UNKNOWN",
): ProaError {
  return new ProaError(code, `Cannot write: ${code}`);
}

test("a forwarded write whose connection breaks has an unknown outcome and is not resent", () =>
  withStub(
    (socket) => {
      socket.close(1011, "broken");
    },
    async ({ stub, put }) => {
      const answer = await put(5000);
      expect(answer.status).toBe(504);
      const { message } = await errorOf(answer);
      expect(message).toMatch(
        /^Cannot confirm the write: the leader, node \d, did not respond to the forwarded request \(the connection was closed: broken\)$/,
      );
      expect(stub.requests.length).toBe(1);
    },
  ));

test("a forwarded write that gets no response is reported as unknown before the client times out", () =>
  withStub(
    () => undefined,
    async ({ stub, put }) => {
      const answer = await put(400);
      expectFields(await errorOf(answer), { code: "OUTCOME_UNKNOWN", applied: "unknown" });
      expect(stub.requests.length).toBe(1);
      expect(stub.requests[0]?.timeoutMs).toBeLessThan(361); // a tenth of the time stays here
    },
  ));

test("an unknown outcome or a final rejection is returned to the client without a retry", async () => {
  for (const code of ["OUTCOME_UNKNOWN", "OVERLOADED"] as const) {
    await withStub(
      (socket, asked) => {
        answerWith(socket, asked, code === "OVERLOADED" ? "notApplied" : "unknown", error(code));
      },
      async ({ stub, put }) => {
        const answer = await put(5000);
        expectFields(await errorOf(answer), { code, message: `Cannot write: ${code}` });
        expect(stub.requests.length).toBe(1);
      },
    );
  }
});

test("a response that reports both unknown and not applied is treated as unknown", () =>
  withStub(
    (socket, asked) => {
      answerWith(socket, asked, "unknown", error("NOT_LEADER"));
    },
    async ({ stub, put }) => {
      expectFields(await errorOf(await put(5000)), { code: "OUTCOME_UNKNOWN", applied: "unknown" });
      expect(stub.requests.length).toBe(1);
    },
  ));

test("a corrupt response from the leader makes the outcome unknown", () =>
  withStub(
    (socket, asked) => {
      answerOk(socket, { ...asked, body: new Uint8Array(21).fill(0xff) });
    },
    async ({ stub, put }) => {
      expectFields(await errorOf(await put(5000)), { code: "OUTCOME_UNKNOWN" });
      expect(stub.requests.length).toBe(1);
    },
  ));

test("a write with a retryable rejection is retried until the leader accepts it", async () => {
  for (const code of ["NOT_LEADER", "TRANSFERRING", "TOO_MANY_HOPS", "STOPPING"] as const) {
    let refusals = 0;
    await withStub(
      (socket, asked) => {
        if (++refusals < 3) answerWith(socket, asked, "notApplied", error(code));
        else answerOk(socket, { ...asked, body: new Uint8Array(21) });
      },
      async ({ stub, put }) => {
        expect((await put(5000)).status).toBe(200);
        expect(stub.requests.length).toBe(3);
      },
    );
  }
});

test("a write that is rejected on every attempt fails as not applied", () =>
  withStub(
    (socket, asked) => {
      answerWith(socket, asked, "notApplied", error("TRANSFERRING"));
    },
    async ({ put }) => {
      const answer = await put(twoAttemptsMs);
      expect(answer.status).toBe(503);
      expectFields(await errorOf(answer), { code: "TRANSFERRING", applied: "no" });
    },
  ));

test("a write in a forwarding loop is applied once after the loop is resolved", () =>
  withCluster(
    3,
    async (cluster) => {
      const leader = await cluster.leader();
      const follower = await cluster.follower();
      const restore = cluster.redirect(leader.id, `127.0.0.1:${follower.service.port}`); // it takes itself for the leader's address
      const put = (timeoutMs: number): Promise<Response> =>
        fetch(`${follower.url}/v1/kv/k`, {
          method: "PUT",
          body: "v",
          headers: { "X-Proa-Timeout-Ms": String(timeoutMs) },
        });
      let refused = await put(twoAttemptsMs);
      while (refused.status === 504) refused = await put(twoAttemptsMs); // the deadline fell into an attempt
      expect(refused.status).toBe(503);
      expectFields(await errorOf(refused), { code: "NO_LEADER", applied: "no" });
      const waiting = put(5000);
      restore();
      expect((await waiting).status).toBe(200);
      const read = await fetch(`${leader.url}/v1/kv/k`);
      expect(read.headers.get("x-proa-version")).toBe("1");
    },
    limits,
  ));

test("a follower forwards a write even if connecting to the leader takes more than a second", () =>
  withCluster(3, async (cluster) => {
    const leader = await cluster.leader();
    const { url } = await cluster.follower();
    await withSlowProxy(leader.service.port, 1100, async (endpoint) => {
      cluster.redirect(leader.id, endpoint);
      const headers = { "X-Proa-Timeout-Ms": "15000" };
      const response = await fetch(`${url}/v1/kv/k`, { method: "PUT", body: "v", headers });
      expect([response.status, await response.json()]).toMatchObject([200, { revision: 2 }]);
    });
  }));
