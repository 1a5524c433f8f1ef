/** Signs client certificates with the cluster's own CA. A certificate leaves the node only once its record is committed. */
import type { Json } from "../../api/types.ts";
import { invalidRequest, proa, ProaError } from "../../lib/errors.ts";
import { certificateLifetimeMsDefault, validFor } from "../../net/tls/member_certificate.ts";
import { isDrawnSerial, renewedSerial } from "../../net/tls/serial_number.ts";
import { assert } from "../../lib/assert.ts";
import { featureLevels } from "../../wire/mod.ts";
import type { Call } from "../call.ts";
import { newestRecords } from "../cluster/records.ts";
import type { ServiceContext } from "../context.ts";
import { requestedKey } from "../join/cryptography.ts";
import { requireAuthority } from "../join/join_records.ts";
import { operation } from "../operation.ts";
import { auditChange } from "./audit.ts";
import { certificateJson } from "./certificate_json.ts";
import { storeListed } from "./certificate_list.ts";
import { recordsOfKey, type StoredCertificate } from "./certificate_records.ts";
import { recordsKeys, wholeSeconds } from "./certificate_renewal.ts";
import { canVouch } from "./certificate_vouching.ts";
import { type OwnCa, ownCasOf } from "./own_cas.ts";
import { checkedName } from "./policy_limits.ts";

/** The content of a client certificate. Times are in milliseconds since 1970. */
export interface ClientGrant {
  readonly name: string;
  readonly publicKey: string;
  readonly signedAt: number;
  readonly lifetimeMs: number;
  /** For a renewal: the serial number of the first certificate. */
  readonly firstSerial?: string | undefined;
}

const action = "issue the certificate";

/** A repeated request for the same key updates the record of the first. */
export const issueClientCertificate = operation<Json<"certificateRequest">, Json<"issuedCertificate">>({
  action,
  need: "root",
  async run(call, request) {
    const { context, caller } = call;
    const event = { event: "certificate", change: "issue", name: request.user };
    try {
      let issued = null;
      while (issued === null) issued = await tryToIssue(call, request);
      auditChange(context.access.audit, caller, { ...event, serial: issued.serial });
      return issued;
    } catch (error) {
      if (error instanceof ProaError) auditChange(context.access.audit, caller, { ...event, serial: null }, error);
      throw error;
    }
  },
});

/** Null if the records have changed meanwhile. */
async function tryToIssue(call: Call, request: Json<"certificateRequest">): Promise<Json<"issuedCertificate"> | null> {
  const { context } = call;
  const { cryptography } = context.platform;
  const { user: name, lifetime_ms: requestedMs = certificateLifetimeMsDefault, renewable = true } = request;
  await newestRecords(call);
  checkCluster(context);
  if (!(await canVouch(call))) throw unrecordedCallerError(call);
  checkUser(context, name);
  const { records } = context.node;
  const cas = ownCasOf(context);
  const [ca] = cas;
  assert(ca !== undefined, "the cluster has lost its CA");
  const signedAt = wholeSeconds(context.platform.wallTime());
  const lifetimeMs = wholeSeconds(Math.min(requestedMs, ca.expiresAt - signedAt));
  const grant = { name, publicKey: requestedKey(cryptography, action, request.public_key), signedAt, lifetimeMs };
  const keyId = cryptography.idOfPublicKey(grant.publicKey);
  const [earlier, other] = recordsOfKey(records, keyId);
  if (earlier !== undefined && (other !== undefined || !isIssuedTo(name, earlier)))
    throw invalidRequest(action, "the key belongs to another or a revoked certificate", "generate a new key");
  const leaf = await signClient(context, { ...grant, firstSerial: earlier?.serial });
  const identity = cryptography.identityOf(leaf);
  assert(identity !== null, "a new certificate is unreadable");
  const record: StoredCertificate = {
    ...(earlier === undefined
      ? { serial: identity.serial, issuer: identity.issuer }
      : { ...earlier, renewedAt: signedAt }),
    name,
    expiresAt: Math.max(earlier?.expiresAt ?? 0, signedAt + lifetimeMs),
    ca: ca.keyId,
    keyId,
    lifetimeMs: renewable ? lifetimeMs : null,
    ...(!renewable && { fixedLifetimeMs: lifetimeMs }),
  };
  if (ownCasOf(context) !== cas) return null;
  const certificate = withChain(context, leaf);
  if (!(await storeListed(call, action, records, record))) return null;
  return { ...certificateJson(record, context), certificate, ca: trustedText(cas) };
}

/** Signs with the newest CA that is applied at the call. */
export function signClient({ node, platform }: ServiceContext, grant: ClientGrant): Promise<string> {
  const { name, publicKey, signedAt, lifetimeMs, firstSerial } = grant;
  return platform.cryptography.signPublicKey(requireAuthority(node.records), publicKey, {
    kind: "client",
    subject: { commonName: name },
    validity: validFor(lifetimeMs, new Date(signedAt)),
    serial: firstSerial === undefined ? undefined : renewedSerial(firstSerial, signedAt),
  });
}

/** During a rotation, the chain lets a node that knows only the old CA accept the certificate. */
export function withChain({ node }: ServiceContext, leaf: string): string {
  return leaf + (requireAuthority(node.records).previous?.crossCert ?? "");
}

/** The CAs that a client must trust, in PEM. */
export function trustedText(cas: readonly OwnCa[]): string {
  return cas.map(({ cert }) => cert).join("");
}

function checkCluster(context: ServiceContext): void {
  if (ownCasOf(context).length === 0) {
    throw invalidRequest(action, "the cluster has no CA of its own", [
      "sign it with the key of your CA: ",
      proa`cert client NAME`,
    ]).with({ reason: "operator_ca" });
  }
  if (recordsKeys(context)) return;
  throw new ProaError(
    "UPGRADE_NEEDED",
    `Cannot ${action}: the cluster is below feature level ${featureLevels.renewal}`,
    {
      hint: ["once every node runs this release, run ", proa`cluster upgrade`],
    },
  );
}

function checkUser({ access: { rules } }: ServiceContext, name: string): void {
  if (rules.enabled && !rules.users.has(name))
    throw new ProaError("NOT_FOUND", `Cannot ${action}: there is no user of that name`, {
      hint: ["add the user first: ", proa`user add NAME --no-password`],
    });
  if (!rules.users.has(name)) checkedName("user", name);
}

function unrecordedCallerError({ caller }: Call): ProaError {
  const hasToken = caller.identity.kind !== "nobody" && caller.identity.secret !== undefined;
  const reason = hasToken
    ? "an old disk has the secret of the access token that this request uses"
    : "the cluster has not recorded the key of the certificate that this request uses";
  return new ProaError("FORBIDDEN", `Cannot ${action}: ${reason}`, {
    hint: "run the command on a host of the cluster, or give the password of a user with the role root",
  });
}

/** Whether {@link issueClientCertificate} may continue `record` for this user. */
function isIssuedTo(name: string, record: StoredCertificate): boolean {
  return (
    record.name === name && record.revokedAt === undefined && record.host === undefined && isDrawnSerial(record.serial)
  );
}
