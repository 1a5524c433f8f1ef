/** Derives the addresses of a node and its peers from its settings and the membership. */
import { assert } from "../lib/assert.ts";
import { ProaError } from "../lib/errors.ts";
import { formatHostPort, parseServers, type ServerAddress } from "../api/server_list.ts";
import type { Node } from "../store/groups/mod.ts";
import type { Server } from "../raft/mod.ts";
import type { NodeSettings } from "./settings.ts";

export function selfOf(node: Node, settings: NodeSettings): ServerAddress {
  const { id } = settings;
  // The log of a joining node may end before the entry that adds it.
  const self = [...node.servers, ...serversOf(settings)].find((server) => server.id === id);
  if (self !== undefined) return parseAddress(self);
  throw notListed(id, node.servers);
}

export function notListed(id: number, servers: readonly { readonly id: number }[]): ProaError {
  const names = servers.map((server) => server.id).join(", ");
  return new ProaError("USAGE", `Cannot start node ${String(id)}: the server list names ${names}`, {
    hint:
      "add the node to --servers, or correct --id; to add it to a running cluster: proa cluster add " +
      `${String(id)} host:port`,
  });
}

/** The node addresses from the settings and from the cluster being joined. */
export function serversOf({ servers, join, advertised }: NodeSettings): readonly Server[] {
  const serversById = new Map((join?.servers ?? []).map((server) => [server.id, server]));
  for (const server of servers) serversById.set(server.id, addressesOf(server));
  if (advertised !== undefined) serversById.set(advertised.id, addressesOf(advertised));
  return [...serversById.values()].sort((a, b) => a.id - b.id);
}

/** The advertised etcd address: the etcd port on the host of the service port. */
export function etcdAddressOf(
  { service }: Pick<ServerAddress, "service">,
  { etcdPort = null }: NodeSettings,
): string | null {
  return etcdPort === null ? null : formatHostPort({ host: service.host, port: etcdPort });
}

export function parseAddress({ id, replicate, service }: Server): ServerAddress {
  const [address] = parseServers(`${String(id)},${replicate},${service}`);
  assert(address !== undefined, "an address is one element of a server list");
  return address;
}

export function addressesOf({ id, replicate, service }: ServerAddress): Server {
  return { id, replicate: formatHostPort(replicate), service: formatHostPort(service) };
}
