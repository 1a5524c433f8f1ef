/** Decides which endpoints a context has once it knows the members. Proxies, DNS names and port mappings stay. */
import { hasSecureScheme, listsEndpoint, readClientEndpoint } from "../../api/endpoints.ts";
import { isAddress, isLoopbackName, parseHost } from "../../lib/hosts.ts";

export interface Membership {
  readonly present: readonly string[];
  /** Addresses that were those of members. */
  readonly former: readonly string[];
}

/** A context that names no member reaches the cluster from outside, where the addresses of the members are useless. */
export function endpointsFor(saved: readonly string[], { present, former }: Membership): readonly string[] {
  if (present.length === 0 || !saved.some((each) => listsEndpoint([...present, ...former], each))) return saved;
  const scheme = saved.some((each) => hasSecureScheme(each) === true) ? "https://" : "";
  return [
    ...saved.filter((each) => listsEndpoint(present, each) || !listsEndpoint(former, each)),
    ...present.filter((member) => !listsEndpoint(saved, member)).map((member) => scheme + addressIn(member)),
  ];
}

/**
 * Whether `endpoint` is no member, but is written as the members are. A context that has never heard of the members has
 * no other way to tell a host that was removed from a proxy that is down.
 */
export function resemblesMember(endpoint: string, members: readonly string[]): boolean {
  const form = formOf(endpoint);
  return form !== null && !listsEndpoint(members, endpoint) && members.some((member) => formOf(member) === form);
}

/** Null with a path prefix. Members on one host differ in their ports, and those on several hosts in their last parts. */
function formOf(endpoint: string): string | null {
  const host = parseHost(addressIn(endpoint));
  if (host === null) return null;
  const { name, port } = host;
  if (isLoopbackName(name)) return isAddress(name) ? "loopback address" : "loopback name";
  return isAddress(name) ? `address ${name.split(/[.:]/)[0]} ${port}` : `name ${name.replace(/^[^.]*/, "")} ${port}`;
}

/** `host:port` and any path prefix, without a scheme. */
export function addressIn(endpoint: string): string {
  const result = readClientEndpoint(endpoint);
  return result.ok ? result.endpoint : endpoint;
}
