/** Shorthands for JSON calls, users and watches. */
import type { WatchCreateRequest } from "../../../src/protocols/etcd/proto/kv_messages.ts";
import { bytes, type EtcdClient } from "./etcd_cluster.ts";

/** Calls `/v3/<path>` and returns the response or the error. */
export async function post(
  { url }: Pick<EtcdClient, "url">,
  path: string,
  body: object = {},
): Promise<Record<string, unknown>> {
  const response = await fetch(`${url}/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
  return (await response.json()) as Record<string, unknown>;
}

/** Adds `root`, and `app` with access to the keys from `a` to `l`. Returns a function that signs in on any node. */
export async function enableUsers(
  client: EtcdClient,
): Promise<(node: EtcdClient, name?: string) => Promise<EtcdClient>> {
  for (const name of ["root", "app"]) {
    await post(client, "auth/user/add", { name, password: "secret" });
    await post(client, "auth/role/add", { name });
    await post(client, "auth/user/grant", { user: name, role: name });
  }
  await post(client, "auth/role/grant", {
    name: "app",
    perm: { permType: "READWRITE", key: btoa("a"), range_end: btoa("l") },
  });
  await post(client, "auth/enable");
  return async (node, name = "app") => {
    const { token } = await post(node, "auth/authenticate", { name, password: "secret" });
    return node.withMetadata({ token: String(token) });
  };
}

export function createRequest(fields: Partial<WatchCreateRequest>): { readonly create_request: WatchCreateRequest } {
  const range = { key: bytes(""), range_end: bytes(""), start_revision: 0, filters: [], watch_id: 0 };
  return { create_request: { ...range, progress_notify: false, prev_kv: false, fragment: false, ...fields } };
}
