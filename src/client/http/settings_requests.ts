/** The settings of the cluster over HTTP (docs/reference/http.md). */
import { jsonBody } from "./response_fields.ts";
import type { HttpClient } from "./client.ts";

/** All settings of the cluster. */
export async function readSettings(client: HttpClient): Promise<Readonly<Record<string, unknown>>> {
  return jsonBody(await client.read({ method: "GET", path: "/v1/settings", operationName: "read the settings" }));
}

/** Changes settings, and returns all settings after the change. Throws OUTCOME_UNKNOWN. */
export async function changeSettings(
  client: HttpClient,
  settings: Readonly<Record<string, number | string>>,
): Promise<Readonly<Record<string, unknown>>> {
  const response = await client.write({
    method: "PATCH",
    path: "/v1/settings",
    headers: { "Content-Type": "application/json" },
    body: new TextEncoder().encode(JSON.stringify(settings)),
    operationName: "change settings",
  });
  return jsonBody(response);
}
