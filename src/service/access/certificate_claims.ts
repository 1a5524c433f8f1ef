/**
 * Records the keys of listed certificates whose records have none. The first client that presents such a certificate supplies
 * the key, and a second key shows that one of the two is forged (docs/internals/design.md#certificates-without-a-recorded-key).
 *
 * Format (0.7.0): a record has no key. Neither has one that was written below level 10.
 */
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { renewsAfterClaim } from "../../net/tls/member_certificate.ts";
import type { Call } from "../call.ts";
import type { ServiceContext } from "../context.ts";
import { groupZero } from "../group.ts";
import { isInheritedCa } from "../join/inherited_ca.ts";
import { authorityIn } from "../join/join_records.ts";
import { auditChange } from "./audit.ts";
import { updateListed } from "./certificate_list.ts";
import {
  certificateId,
  issuedIn,
  keyOf,
  recordsOfKey,
  revocationOf,
  type StoredCertificate,
  without,
} from "./certificate_records.ts";
import { acceptedSigner, lifetimeOf } from "./certificate_renewal.ts";

/** Notes the claim of the connection's certificate to a record, if it makes one. The node must have caught up. */
export async function claimKey(call: Call): Promise<void> {
  const { context, caller } = call;
  const { certificate } = caller.credentials;
  if (certificate === undefined) return;
  for (let claimed; (claimed = recordAfterClaim(context, certificate)) !== null;) {
    if (!(await updateListed(call, context.node.records, [claimed]))) continue;
    const { serial, name = null, isContested } = claimed;
    auditChange(context.access.audit, caller, {
      event: "certificate",
      change: isContested ? "contest" : "claim",
      serial,
      name,
    });
  }
}

/** Null if the certificate changes no record. While a forger is expected, it changes no key and ends no renewal. */
function recordAfterClaim(context: ServiceContext, certificate: ClientCertificate): StoredCertificate | null {
  const { records } = context.node;
  const { serialNumber: serial, issuer, commonName, keyId, expiresAt } = certificate;
  const signer = acceptedSigner(context, certificate);
  if (signer === null || recordsOfKey(records, keyId).length > 0) return null;
  const id = certificateId({ serial, issuer: issuer ?? "" });
  const record = issuedIn(records).find((one) => one.name === commonName && certificateId(one) === id);
  if (record === undefined || revocationOf(records, record) !== null) return null;
  const isAccepted = acceptsClaims(context);
  if (record.isClaimed) {
    if (isAccepted) return { ...without(record, "keyId", "isClaimed"), lifetimeMs: null, isContested: true };
    return record.isContested ? null : { ...record, isContested: true };
  }
  const isOpen = keyOf(record) === undefined && record.lifetimeMs === undefined;
  if (!isAccepted || !isOpen || record.expiresAt !== expiresAt || record.ca !== signer) return null;
  const lifetimeMs = lifetimeOf(serial, certificate);
  const isFixed = lifetimeMs !== null && !renewsAfterClaim(lifetimeMs);
  const lifetime = isFixed ? { lifetimeMs: null, fixedLifetimeMs: lifetimeMs } : { lifetimeMs };
  return { ...record, keyId, ...lifetime, isClaimed: true };
}

/** Whether no rotation runs, and the cluster knows of no disk outside it that has the key of its CA. */
function acceptsClaims({ node }: ServiceContext): boolean {
  const authority = authorityIn(node.records);
  if (authority === null || authority.previous !== undefined) return false;
  const { cert, unknownTo = [] } = authority;
  if (isInheritedCa(node.records, cert)) return false;
  return node.status(groupZero).members.retired.every((id) => unknownTo.includes(id));
}
