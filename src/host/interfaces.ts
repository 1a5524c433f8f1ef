/** The network interfaces of this host. */
import { networkInterfaces } from "node:os";

/** The wildcard address, which includes IPv6 if this host has it. */
export function allInterfaces(): string {
  const hasIpv6 = Object.values(networkInterfaces()).some((list) => list?.some(({ family }) => family === "IPv6"));
  return hasIpv6 ? "::" : "0.0.0.0";
}
