/** The subject of the certificate of root on a host. It names the host's node, so that it ends with that node even if it is not listed. */
import type { Subject } from "./issue.ts";
import type { MemberName } from "./member_certificate.ts";

const hostPattern = /^host-\d{1,10}-\w{1,32}$/;

/** The cluster id is included because a restored cluster keeps the CA and reuses node ids. */
export function hostName({ id, clusterId }: MemberName): string {
  return `host-${id}-${clusterId}`;
}

export function hostSubject(commonName: string, member: MemberName): Subject {
  return { commonName, organizations: [hostName(member)] };
}

/** The {@link hostName} in a subject, or an empty string. Format (0.7.0): the certificate of a host lacks it. */
export function hostIn(organizations: readonly string[]): string {
  return organizations.find((organization) => hostPattern.test(organization)) ?? "";
}
