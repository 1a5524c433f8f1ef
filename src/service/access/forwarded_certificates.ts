/**
 * The certificates that a forwarded request names after its delegation token.
 *
 * The node that has the client's connection may not have applied a revocation yet, so the next node checks the client's
 * certificate too. The ids need no signature, because they can only cause a denial.
 *
 *     CLAIMS.SIGNATURE..ID,ID      while users are disabled: ...ID,ID
 *
 * During a rotation of the CA, `.VOUCHER` follows the ids unless the client is limited. See `rotation_guard.ts`.
 */

export interface ForwardedCertificates {
  /** The certificates of the earlier hops, the nearest first. See `certificateId`. */
  readonly ids: readonly string[];
  /** The subjects of those certificates. They follow the ids in the same list. */
  readonly subjects: readonly CertificateSubject[];
  /** False while users are disabled. */
  readonly hasToken: boolean;
  /** Not verified. Empty if the sender has not vouched for the client. */
  readonly voucher: string;
}

export interface CertificateSubject {
  /** The name of the user; empty if no user can have the certificate's name. */
  readonly name: string;
  /** The certificate was not issued before this time. Milliseconds since 1970. */
  readonly issuedAt: number;
  readonly keyId: string;
  /** The `hostName` in the certificate of root on a host; otherwise empty. */
  readonly host: string;
}

const subjectPattern = /^~([\w-]{0,171})~(\d{1,15})~([\w-]{0,64})~([\w-]{0,64})$/;
const idPattern = /^[0-9A-F]{2,128}-[0-9a-f]{1,8}$/;
/** More than the hops of a request need. A client can send ids too, so the list must be bounded. */
const idsMax = 16;

/** Appends `ids` to a delegation token. Null if there is neither. */
export function writeForwardedCertificates(token: string | null, ids: readonly string[]): string | null {
  return ids.length === 0 ? token : `${token ?? "."}..${ids.join()}`;
}

/** Appends `voucher` to a result of {@link writeForwardedCertificates}. */
export function withVoucher(token: string | null, voucher: string): string {
  const [claims = "", signature = "", , list = ""] = token?.split(".") ?? [];
  return `${claims}.${signature}..${list}.${voucher}`;
}

/** Reads a token, or the header that holds it. Undefined if it has neither certificates nor a voucher. */
export function readForwardedCertificates(authorization: string | null): ForwardedCertificates | undefined {
  if (authorization?.includes("..") !== true) return undefined;
  const [, signature, , list = "", voucher = ""] = authorization.split(".", 5);
  const items = list.split(",", idsMax);
  const subjects = items.flatMap((item) => parseSubject(item) ?? []);
  return { ids: items.filter((id) => idPattern.test(id)), subjects, hasToken: signature !== "", voucher };
}

/** Safe in a header, and without dots and commas. Compatibility (0.7.0): a node ignores it among the ids of certificates. */
export function subjectText({ name, issuedAt, keyId, host }: CertificateSubject): string {
  return `~${Buffer.from(name).toString("base64url")}~${issuedAt}~${keyId}~${host}`;
}

/** The inverse of {@link subjectText}. Null for any other text. */
function parseSubject(text: string): CertificateSubject | null {
  const [match, name = "", issuedAt, keyId = "", host = ""] = subjectPattern.exec(text) ?? [];
  if (match === undefined) return null;
  return { name: Buffer.from(name, "base64url").toString(), issuedAt: Number(issuedAt), keyId, host };
}
