/** Decides which CAs one end of a connection trusts. A chain may end at any of them, whether it is a root or not. */
import { systemCaCertificates } from "../../runtime/system_trust.ts";
import type { ClientMaterial } from "./credentials.ts";

/** Trusts exactly the certificates in `ca`. */
export function trustOnly(ca: string): ClientMaterial {
  return { ca, allowPartialTrustChain: true };
}

/** Adds the system trust store to material without a CA. Only for verifying servers, never clients or peers. */
export function withSystemTrust(material: ClientMaterial): ClientMaterial {
  const ca = material.ca === undefined ? systemCaCertificates() : null;
  return ca === null ? material : { ...material, ...trustOnly(ca) };
}
