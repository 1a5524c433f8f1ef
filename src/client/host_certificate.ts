/** Recognizes the certificate of root that a node keeps for its host. */
import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { isPermitted } from "../runtime/permissions.ts";

/** The node renews that certificate in its directory `pki`, and updates the context that uses it. */
export function isHostCertificate(path: string | null): boolean {
  const member = path !== null && basename(path) === "root.crt" ? join(dirname(path), "member.json") : null;
  return member !== null && isPermitted({ name: "read", path: member }) && existsSync(member);
}
