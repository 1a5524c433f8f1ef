/** The requests whose responses show every documented field of the history, with authors and messages. */
import { readServerEvents } from "../../../src/api/server_events.ts";

/** `api` is a `DescribedApi`. Enables users on the node. */
export async function askAuthors(api, { url, client }): Promise<void> {
  await client.put("a/text", "without an author");
  for (const values of [{ text: "deployed" }, {}])
    await client.apply("a/", values, { message: "why", allowEmpty: true, failOnHotfix: false });
  await api.ask(url, "POST /v1/users", { body: JSON.stringify({ name: "ada", password: "x", roles: ["root"] }) });
  await api.ask(url, "POST /v1/auth", { body: JSON.stringify({ enabled: true }) });
  const headers = { authorization: `Basic ${btoa("ada:x")}` };
  const ask = (call: string, body?: BodyInit) => api.ask(url, call, { headers, body });
  for (const [key, value] of [
    ["a/text", "v"],
    ["a/%FF", Uint8Array.of(0xff)],
  ]) {
    for (let count = 0; count < 2; count++) await ask(`PUT /v1/kv/${key}`, value);
    await ask(`DELETE /v1/kv/${key}`);
  }
  for (const path of ["/k?", "?key=k&"]) await ask(`DELETE /v1/kv${path}message=${"x".repeat(513)}`);
  const then = ["b/1", "b/2"].map((key) => ({ op: "put", key, value: "v".repeat(600_000) }));
  await ask("POST /v1/txn", JSON.stringify({ then }));
  for (const query of ["key=a/text", "prefix=a/&values=true", "prefix=b/&values=true"])
    await ask(`GET /v1/history?${query}`);
  await ask("GET /v1/kv?prefix=b/&keys_only=true&count=true");

  const abort = new AbortController();
  const { body } = await fetch(`${url}/v1/watch?key=a/text&from=1`, { headers, signal: abort.signal });
  await readServerEvents(body, ({ data }) => {
    api.checkEvent("GET /v1/watch", data);
    if (data.includes('"delete"') && data.includes('"ada"')) abort.abort();
  }).catch((error) => abort.signal.aborted || Promise.reject(error));
}
