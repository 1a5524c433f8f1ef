/** On every runtime, no object or error of the library shows a secret, and no credential ends the program. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { inspect } from "node:util";
import type { Client } from "../../../src/client/client.ts";
import { parseConnection } from "../../../src/client/connection_file.ts";
import type { Credentials } from "../../../src/client/credentials.ts";
import { RpcConnection, type RpcOutcome } from "../../../src/client/rpc/connection.ts";
import { connect, connectFromEnv, ProaError } from "../../../src/mod.ts";
import { systemPlatform } from "../../../src/runtime/platform.ts";
import { withSingleNode } from "../../cluster/single_node.ts";
import { rejection } from "../../helpers/errors.ts";

const [password, value] = ["markerPassword", "markerValue"];
const sample = readFileSync(fileURLToPath(new URL("../../released/connection_1.json", import.meta.url)), "utf8");
const keyLine = parseConnection(sample, "read").key.split("\n")[1];
const bytes = [...Buffer.from(value)];
const markers = ["marker", btoa(`ada:${password}`), keyLine, bytes.join(","), Buffer.from(value).toString("hex")];

/** The ways in which programs and their loggers print an object. */
const printers: Readonly<Record<string, (object: unknown) => string>> = {
  inspect: (object) => inspect(object, { depth: 12, maxArrayLength: 200 }),
  "console.dir": (object) => inspect(object, { depth: 12, maxArrayLength: 200, customInspect: false }),
  "%o": (object) => inspect(object, { depth: 8, maxArrayLength: 200, showHidden: true }),
  "console.log": (object) => (globalThis.Bun ?? globalThis.Deno)?.inspect(object, { depth: 12 }) ?? "",
  JSON: (object) => JSON.stringify(object),
};

function leaksOf(objects: Readonly<Record<string, unknown>>, secrets = markers): readonly string[] {
  return Object.entries(objects).flatMap(([name, object]) =>
    Object.entries(printers).flatMap(([printer, print]) => {
      const text = print(object).replace(/\s/g, "");
      return secrets.some((secret) => text.includes(secret)) ? [`${printer} of ${name}`] : [];
    }),
  );
}

function withUser(body: (node: { endpoint: string; token: string }) => Promise<void>): Promise<void> {
  return withSingleNode({ hasFastPasswords: true }, async ({ client: { admin }, endpoint, url }) => {
    await admin.addUser({ name: "root", password, roles: ["root"] });
    await admin.addUser({ name: "ada", password, roles: ["root"] });
    await admin.setAuth(true);
    const request = { method: "POST", body: JSON.stringify({ user: "ada", password }) };
    const response = await fetch(`${url}/v1/auth/token`, request);
    await body({ endpoint, token: (await response.json()).token });
  });
}

test("a printed client or handle shows no password, token, private key or value", () =>
  withUser(async ({ endpoint, token }) => {
    for (const credentials of [{ user: "ada", password }, { token }]) {
      await using client = connect({ endpoints: [endpoint], credentials, timeoutMs: 20_000 });
      using secure = connectFromEnv({ env: { PROA_CONNECTION: sample } });
      const lock = await client.lock("lock", { value });
      const handles = {
        ...{ client, secure, lock, admin: client.admin, leases: client.lease },
        view: client.prefix("a/").json(),
        election: client.election("election"),
        registration: await client.register("service", value),
        lease: await client.lease.keepAlive((await client.lease.grant({ ttlMs: 60_000 })).id),
        watch: client.watch({ key: "a" }),
      };
      const written = client.put("a", value);
      expect(leaksOf(handles, [...markers, token])).toEqual([]);
      await written;
      expect(JSON.parse(JSON.stringify(lock))).toEqual({ name: "lock", key: lock.key, token: lock.token });
    }
  }));

test("an error shows no stored value and no credentials", () =>
  withUser(async ({ endpoint }) => {
    const options = { endpoints: [endpoint], timeoutMs: 20_000 };
    using client = connect({ ...options, credentials: { user: "ada", password } });
    using denied = connect({ ...options, credentials: { user: "ada", password: `${password}2` } });
    await client.put("a", value);
    const item = await client.get("a");
    const calls = {
      json: () => item.json(),
      view: () => client.json().get("a"),
      incr: () => client.incr("a"),
      waitFor: () => client.waitFor({ key: "a", value: "other" }, { timeoutMs: 100 }),
      rpc: () => denied.put("a", value),
      http: () => denied.admin.status(),
      text: () => connect({ credentials: password as never }),
      url: () => connect({ endpoints: [`https://ada:${password}@host:1`] }),
      file: () => connectFromEnv({ env: { PROA_CONNECTION: sample.replace('"key": "', '"key": ') } }),
    };
    const errors = Object.entries(calls).map(async ([name, call]) => [name, await rejection((async () => call())())]);
    expect(leaksOf(Object.fromEntries(await Promise.all(errors)))).toEqual([]);
  }));

/** "works", or the code of the error, which must not repeat a secret. */
async function outcomesOf(endpoint: string, credentials: Credentials, secret: string): Promise<readonly string[]> {
  const calls = [(client: Client) => client.get("a"), (client: Client) => client.admin.members()];
  const outcomes = calls.map(async (call) => {
    try {
      using client = connect({ endpoints: [endpoint], credentials, timeoutMs: 20_000 });
      await call(client);
      return "works";
    } catch (error) {
      expect(leaksOf({ error }, [...markers, secret])).toEqual([]);
      return error instanceof ProaError ? error.code : String(error);
    }
  });
  return [...new Set(await Promise.all(outcomes))];
}

test("blanks around a token are ignored, and any other malformed credential is rejected", () =>
  withUser(async ({ endpoint, token }) => {
    const expectOutcome = async (credentials: Credentials, outcome: string): Promise<void> =>
      expect([credentials, await outcomesOf(endpoint, credentials, token)]).toEqual([credentials, [outcome]]);
    for (const blank of ["\n", "\r\n", " ", "\t", "\uFEFF", "\u00A0"])
      await expectOutcome({ token: blank + token + blank }, "works");
    for (const character of ["\n", "\r", "\0", "\u0001", "\u001B", "\u007F", "€", "\u200B", "😀", "\uD800"])
      await expectOutcome({ token: `${token}${character}x` }, "INVALID_REQUEST");
    for (const text of ["", "\n", `${token} x`, `${token}\tx`, "é"])
      await expectOutcome({ token: text }, "UNAUTHORIZED");
    for (const [at, text] of ["\r\n", "\0", "😀\uD800"].entries())
      await expectOutcome({ user: at === 0 ? "ada" : `ada${text}`, password: password + text }, "UNAUTHORIZED");
  }));

test("a socket that cannot be created fails its requests, and nothing else", () =>
  withSingleNode(async ({ endpoint }) => {
    const request = { kind: "status", consistency: "stale", hops: 0, group: 0, count: 0, timeoutMs: 20_000 } as const;
    for (const materialFor of [() => null, () => Promise.resolve(null)]) {
      const connection = new RpcConnection({
        ...{ endpoint, timers: systemPlatform.clock, connectTimeoutMs: 20_000 },
        security: { materialFor, explain: () => Promise.resolve(null) },
        authorization: `Bearer ${password}\n${password}`,
      });
      const outcome = await new Promise<RpcOutcome>((done) =>
        connection.request({ ...request, body: new Uint8Array() }, done),
      );
      connection.close();
      expect(outcome).toMatchObject({ kind: "notSent", cause: "connection_failed" });
      expect(leaksOf({ outcome })).toEqual([]);
    }
  }));
