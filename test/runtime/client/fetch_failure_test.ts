/** Classification of request failures, from the error codes of each runtime and from real failures on the current runtime. */
import { expect, test } from "bun:test";
import { classifyFetchFailure } from "../../../src/runtime/fetch_failure.ts";
import { exchange } from "../../../src/client/http/exchange.ts";
import { desertedEndpoint, foreignNode, ok, silentServer, withServers } from "../../client/foreign_server.ts";
import type { Reaction, Received } from "../../client/foreign_server.ts";

function bunError(code: string): Error {
  return Object.assign(new TypeError(`${code}: Unable to connect`), { code });
}

/** What `node:http` throws, which is used on Deno. */
function nodeError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code });
}

const cases: readonly (readonly [name: string, error: unknown, sent: "no" | "maybe", reason: string])[] = [
  ["Bun: connection refused", bunError("ECONNREFUSED"), "no", "connection refused"],
  ["Bun: no such host", bunError("ENOTFOUND"), "no", "host not found"],
  ["Bun: connection reset", bunError("ECONNRESET"), "maybe", "connection lost"],
  ["Bun: route lost, perhaps after sending", bunError("EHOSTUNREACH"), "maybe", "host unreachable"],
  ["Deno: connection refused", nodeError("ECONNREFUSED", "connect ECONNREFUSED ::1:1"), "no", "connection refused"],
  ["Deno: no such host", nodeError("ENOTFOUND", "getaddrinfo ENOTFOUND h"), "no", "host not found"],
  ["Deno: connection closed", nodeError("ECONNRESET", "socket hang up"), "maybe", "connection lost"],
  ["Deno: connection lost during the response", nodeError("ECONNRESET", "aborted"), "maybe", "connection lost"],
  [
    "a timeout counts as no response",
    Object.assign(new Error("timed out"), { name: "TimeoutError" }),
    "maybe",
    "no response",
  ],
  [
    "an abort counts as no response",
    Object.assign(new Error("aborted"), { name: "AbortError" }),
    "maybe",
    "no response",
  ],
  ["an unrecognized error counts as possibly sent", "odd", "maybe", "odd"],
];

const causes: Readonly<Record<string, string>> = {
  "connection refused": "connection_refused",
  "host not found": "host_not_found",
  "connection lost": "connection_lost",
  "no response": "timeout",
};

for (const [name, error, sent, reason] of cases) {
  test(name, () => {
    expect(classifyFetchFailure(error)).toEqual({ sent, cause: causes[reason] ?? "connection_failed", reason });
  });
}

const request = { method: "PUT", path: "/", body: "x" } as const;
/** For what does not depend on time. */
const limits = { headersTimeoutMs: 30_000, totalTimeoutMs: 30_000 };
/** For what waits until they are over. */
const shortLimits = { headersTimeoutMs: 300, totalTimeoutMs: 600 };

test("the current runtime reports a refused connection, also on a port that browsers block", async () => {
  for (const endpoint of [await desertedEndpoint(), "127.0.0.1:1"]) {
    const result = await exchange(endpoint, request, limits);
    expect(result).toEqual({ kind: "failed", sent: "no", cause: "connection_refused", reason: "connection refused" });
  }
});

test("the current runtime reports a dropped connection and a missing response, and returns a complete one", () =>
  withServers([foreignNode(() => "cut"), silentServer(), foreignNode(() => ok({}))], async (cut, silent, node) => {
    const lost = await exchange(cut.endpoint, request, limits);
    expect(lost).toEqual({ kind: "failed", sent: "maybe", cause: "connection_lost", reason: "connection lost" });
    const late = await exchange(silent.endpoint, request, shortLimits);
    expect(late).toEqual({ kind: "failed", sent: "maybe", cause: "timeout", reason: "no response" });
    expect((await exchange(node.endpoint, request, limits)).kind).toBe("answered");
  }));

test("the current runtime reports a truncated response", async () => {
  const half = foreignNode(() => ({ status: 200, headers: { "Content-Length": "100" }, body: "half" }));
  await withServers([half], async (server) => {
    const result = await exchange(server.endpoint, request, shortLimits);
    expect([result.kind, result.kind === "failed" && result.sent]).toEqual(["failed", "maybe"]);
  });
});

test("the current runtime streams a large response and handles a response without a body", async () => {
  const large = "x".repeat(3_000_000);
  const react = ({ method }: Received): Reaction => (method === "GET" ? ok(large) : { status: 204 });
  await withServers([foreignNode(react)], async (server) => {
    let taken = 0;
    const take = async (body: ReadableStream<Uint8Array>): Promise<void> => {
      for await (const piece of body) taken += piece.length;
    };
    const whole = await exchange(server.endpoint, { method: "GET", path: "/", take }, limits);
    expect(whole.kind).toBe("answered");
    expect(taken).toBe(JSON.stringify(large).length);
    const none = await exchange(server.endpoint, { method: "DELETE", path: "/" }, limits);
    expect(none.kind === "answered" && [none.response.status, none.response.body.length]).toEqual([204, 0]);
  });
});
