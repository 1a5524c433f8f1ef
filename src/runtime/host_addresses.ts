/** Lists the addresses of a host name, and directs a connection to one of them. */
import type { LookupFunction } from "node:net";
import type { ClientMaterial } from "../net/tls/credentials.ts";
import { materialForHost } from "./secure_context.ts";

declare const Deno: { permissions: { querySync(permission: { name: "net" }): { readonly state: string } } };

/** The IP addresses of `host` in the system's order. Empty if the lookup fails, which a connection then reports. */
export async function lookupAddresses(host: string): Promise<readonly string[]> {
  // A permission for a name does not cover its addresses.
  if ("Deno" in globalThis && Deno.permissions.querySync({ name: "net" }).state !== "granted") return [];
  const { lookup } = await import("node:dns/promises");
  const entries = await lookup(host, { all: true }).catch(() => []);
  return entries.map(({ address }) => address);
}

/** The options with which `node:net` connects to `address`, if there is one. */
export function pinnedOnNode(address: string | undefined): { readonly lookup?: LookupFunction } {
  if (address === undefined) return {};
  const family = address.includes(":") ? 6 : 4;
  // Asynchronous like a real lookup, because a connection must not fail before it has its listeners.
  const lookup: LookupFunction = (_host, { all }, done) =>
    void setTimeout(() => done(null, all === true ? [{ address, family }] : address, family));
  return { lookup };
}

interface BunConnection {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly tls: ClientMaterial | null;
}

/** The URL and the options with which Bun's `fetch` and WebSocket connect to `address`, if there is one. */
export function pinnedOnBun({ url, headers, tls }: BunConnection, address: string | undefined): [string, object] {
  const secure = tls && materialForHost(tls, url);
  if (address === undefined) return [url, { headers, ...(secure !== null && { tls: { ...secure } }) }];
  const { host, hostname } = new URL(url);
  const serverName = hostname.replace(/\.$/, "");
  return [
    url.replace(/(?<=:\/\/)[^:/]+/, address.includes(":") ? `[${address}]` : address),
    { headers: { ...headers, Host: host }, ...(secure !== null && { tls: { ...secure, serverName } }) },
  ];
}
