/** Identifies the addresses of this machine. */
import { lookup } from "node:dns/promises";
import { networkInterfaces } from "node:os";
import { BlockList, isIPv6 } from "node:net";

/** The `endpoints` (`host:port`) that resolve to a loopback address or to a network interface of this machine. */
export async function endpointsHere(endpoints: readonly string[]): Promise<readonly string[]> {
  const own = new BlockList();
  own.addSubnet("127.0.0.0", 8, "ipv4");
  for (const address of ["0.0.0.0", "::", "::1"]) own.addAddress(address, familyOf(address));
  for (const { address } of Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []))
    own.addAddress(address.replace(/%.*/, ""), familyOf(address));
  const areHere = await Promise.all(
    endpoints.map(async (endpoint) => {
      const host = endpoint.slice(0, endpoint.lastIndexOf(":")).replace(/^\[(.*)\]$/, "$1");
      const addresses = await lookup(host, { all: true }).catch(() => []); // a name that does not resolve is not local
      return addresses.some(({ address }) => own.check(address, familyOf(address)));
    }),
  );
  return endpoints.filter((_, at) => areHere[at]);
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return isIPv6(address) ? "ipv6" : "ipv4";
}
