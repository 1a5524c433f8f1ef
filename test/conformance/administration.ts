/** The spaces and users of the conformance tests, on any cluster. */
import type { Cluster } from "../cluster/cluster.ts";
import { until } from "../helpers/until.ts";

export const quotaBytes = 100_000;
export const spaces = ["default", "team"];
export const rootHeaders = { authorization: `Basic ${btoa("root:root")}` };

/** Sends a call such as `POST /v1/users` to a node, once. The call must succeed. */
export async function asRoot(cluster: Cluster, call: string, json?: unknown, id = 1): Promise<Response> {
  const [method, path] = call.split(" ");
  const body = typeof json === "string" ? json : JSON.stringify(json);
  const response = await cluster.fetch(id, path, { method, body, headers: rootHeaders });
  if (!response.ok) throw new Error(`${call}: ${await response.text()}`);
  return response;
}

/** Creates the space `team`, and the user `ada`, who may read and write `app/` in both spaces. */
export async function populate(cluster: Cluster, voters: readonly number[]): Promise<void> {
  await asRoot(cluster, "POST /v1/spaces", { name: "team", voters, quota_bytes: quotaBytes });
  const rights = spaces.map((space) => ({ space, access: "readwrite", prefix: "app/" }));
  await asRoot(cluster, "POST /v1/roles", { name: "app", rights });
  for (const [name, role] of Object.entries({ root: "root", ada: "app" }))
    await asRoot(cluster, "POST /v1/users", { name, password: name, roles: [role] });
}

export async function enforceUsers(cluster: Cluster, enabled: boolean): Promise<void> {
  const isSetAt = async (id: number) => (await (await cluster.fetch(id, "/v1/auth")).json()).enabled === enabled;
  if (!(await isSetAt(1))) await asRoot(cluster, "POST /v1/auth", { enabled });
  for (const id of cluster.ids) await until(`node ${id} has applied the change`, () => isSetAt(id));
}

export async function tokenOf(cluster: Cluster, user: string): Promise<string> {
  return (await (await asRoot(cluster, "POST /v1/auth/token", { user, password: user })).json()).token;
}
