/** Users, roles and their enforcement over HTTP (docs/operating/users.md). */
import { jsonBody } from "./response_fields.ts";
import type { HttpClient } from "./client.ts";

export type Json = Readonly<Record<string, unknown>>;

/** Reads the JSON object at `path`. */
export async function readAccessPolicy(client: HttpClient, path: string, operationName: string): Promise<Json> {
  return jsonBody(await client.read({ method: "GET", path, operationName }));
}

/** Changes users, roles or enforcement. Throws OUTCOME_UNKNOWN if no response arrives. */
export async function changeAccessPolicy(
  client: HttpClient,
  {
    method,
    path,
    operationName,
    body,
  }: {
    readonly method: "POST" | "PATCH" | "DELETE";
    readonly path: string;
    readonly operationName: string;
    readonly body?: Json;
  },
): Promise<Json> {
  const content =
    body === undefined ? {} : { body: JSON.stringify(body), headers: { "Content-Type": "application/json" } };
  return jsonBody(await client.write({ method, path, operationName, ...content }));
}
