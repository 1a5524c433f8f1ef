/** Decides which endpoints a context has once it knows the members. Proxies, DNS names and port mappings stay. */
import { hasSecureScheme, listsEndpoint, readClientEndpoint } from "../../api/endpoints.ts";

export interface Membership {
  readonly present: readonly string[];
  /** Addresses that were those of members. */
  readonly former: readonly string[];
}

/** A single member stands for that node, and several stand for the cluster. */
export function listsMembers(saved: readonly string[], { present, former }: Membership): boolean {
  const members = [...present, ...former.filter((each) => !listsEndpoint(present, each))];
  return members.filter((member) => listsEndpoint(saved, member)).length > 1;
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

/** `host:port` and any path prefix, without a scheme. */
export function addressIn(endpoint: string): string {
  const result = readClientEndpoint(endpoint);
  return result.ok ? result.endpoint : endpoint;
}
