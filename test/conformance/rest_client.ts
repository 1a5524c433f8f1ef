/** The conformance client for the HTTP API, on `fetch`. */
import { authorizationOf, type Client, linesOf, nativeError, request, type Target } from "./client.ts";

/** Sends `METHOD /path`. Rejects for every error except NOT_FOUND. */
export async function rest(target: Target, call: string, body?: unknown, signal?: AbortSignal): Promise<Response> {
  const [method = "", path = ""] = call.split(" ");
  const authorization = authorizationOf(target);
  const response = await request(target, target.port, path, {
    method,
    signal: signal ?? null,
    headers: authorization === null ? {} : { authorization },
    body: typeof body === "string" ? body : JSON.stringify(body),
  });
  if (response.ok) return response;
  const { error } = (await response.json()) as { error: { code: string; message: string } };
  if (error.code === "NOT_FOUND") return response;
  throw nativeError(error);
}

export function restClient(target: Target): Client {
  const base = target.space === "default" ? "/v1" : `/v1/spaces/${target.space}`;
  const json = async (call: string, body?: unknown) =>
    (await (await rest(target, call, body)).json()) as {
      kvs: { key: string }[];
      deleted: number;
      succeeded: boolean;
      id: number;
    };
  return {
    put: (key, value, lease) => json(`PUT ${base}/kv/${key}${lease === undefined ? "" : `?lease=${lease}`}`, value),
    async get(key, consistency) {
      const response = await rest(target, `GET ${base}/kv/${key}?consistency=${consistency ?? "linearizable"}`);
      return response.ok ? response.text() : null;
    },
    list: async (start, end) => (await json(`GET ${base}/kv?start=${start}&end=${end}`)).kvs.map(({ key }) => key),
    delete: async (key) => (await json(`DELETE ${base}/kv/${key}`)).deleted,
    putUnless: async (guard, key) =>
      (
        await json(`POST ${base}/txn`, {
          compare: [{ key: guard, exists: false }],
          then: [{ op: "put", key, value: "" }],
        })
      ).succeeded,
    grant: async () => String((await json(`POST ${base}/leases`, { ttl: "1h" })).id),
    revoke: (lease) => json(`DELETE ${base}/leases/${lease}`),
    async watch(key, revision) {
      for await (const line of linesOf((signal) =>
        rest(target, `GET ${base}/watch?key=${key}&from=${revision}`, undefined, signal),
      ))
        if (line.startsWith("data: "))
          return (JSON.parse(line.slice(6)) as { events: [{ value: string }] }).events[0].value;
      throw new Error("the watch ended");
    },
    addRole: (name) => json("POST /v1/roles", { name }),
    close: () => undefined,
  };
}
