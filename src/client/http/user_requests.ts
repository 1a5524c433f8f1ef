/** Users, roles and their enforcement over HTTP (docs/operating/users.md). */
import { jsonAnswer } from "./answer_fields.ts";
import type { HttpClient } from "./client.ts";

export type Json = Readonly<Record<string, unknown>>;

/** Reads the JSON object at `path`. */
export async function readRules(client: HttpClient, path: string, doing: string): Promise<Json> {
  return jsonAnswer(await client.read({ method: "GET", path, doing }));
}

/** Changes users, roles or enforcement. Throws OUTCOME_UNKNOWN if no response arrives. */
export async function changeRules(
  client: HttpClient,
  {
    method,
    path,
    doing,
    body,
  }: {
    readonly method: "POST" | "PATCH" | "DELETE";
    readonly path: string;
    readonly doing: string;
    readonly body?: Json;
  },
): Promise<Json> {
  const sent =
    body === undefined ? {} : { body: JSON.stringify(body), headers: { "Content-Type": "application/json" } };
  return jsonAnswer(await client.write({ method, path, doing, ...sent }));
}
