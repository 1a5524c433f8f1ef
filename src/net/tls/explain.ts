/** Diagnoses a failed TLS connection. Checks the local files first, and then the server's certificate. */
import type { X509Certificate } from "node:crypto";
import { checkServerIdentity, connect, type TLSSocket } from "node:tls";
import { asProaError, proa, ProaError } from "../../lib/errors.ts";
import { checkMaterial, hasSigned, issuerMismatch, invalidityOf } from "./checks.ts";
import type { ClientMaterial, TlsPaths } from "./credentials.ts";
import { readMaterial } from "./files.ts";
import { certificateDetails, parseCertificate, parseCertificates } from "./inspect.ts";
import { isMemberName } from "./member_certificate.ts";
import { pemOf, tlsError } from "./pem.ts";
import { withSystemTrust } from "./trust.ts";
import { errorCode } from "../../lib/system_errors.ts";
import { unpin } from "../../lib/pinned_endpoint.ts";

/** Returns the cause as a TLS_FAILED error, or null if no problem was found within `timeoutMs`. */
export async function explainFailure(
  target: string,
  { material, paths }: { readonly material: ClientMaterial; readonly paths: TlsPaths },
  timeoutMs: number,
): Promise<ProaError | null> {
  try {
    checkMaterial(material, paths, ["client"]);
  } catch (error) {
    return asProaError(error);
  }
  const { endpoint } = unpin(target);
  const presented = await probeServer(target, withSystemTrust(material), timeoutMs);
  if (presented === "plain") return plaintextServerError(endpoint);
  return presented === null
    ? null
    : verificationError(presented, { endpoint, ca: material.ca ?? null, path: paths.ca });
}

/**
 * Fetches and validates the certificate of `endpoint`. `ca` is the file of trusted CAs; null accepts any issuer. Throws
 * TLS_FAILED or UNREACHABLE if the server presents no certificate within `timeoutMs`.
 */
export async function certificateOf(
  endpoint: string,
  ca: string | null,
  timeoutMs: number,
): Promise<{ readonly certificate: X509Certificate; readonly problem: string | null }> {
  const material = readMaterial({ ca, cert: null, key: null });
  const presented = await probeServer(endpoint, material, timeoutMs);
  if (presented === "plain") throw plaintextServerError(endpoint);
  if (presented === null) {
    throw new ProaError("UNREACHABLE", `Cannot get the certificate of ${endpoint}: no TLS server responds`, {
      hint: ["allow a distant node more time with --timeout, or see which nodes serve: ", proa`cluster status`],
    });
  }
  const effective = ca === null ? { ...presented, isTrusted: true } : presented;
  return {
    certificate: presented.certificate,
    problem: verificationError(effective, { endpoint, ca: material.ca ?? null, path: ca })?.message ?? null,
  };
}

/** The certificate of `endpoint` in PEM; null unless a trusted CA has issued it for that host. */
export async function verifiedCertificateOf(
  endpoint: string,
  material: ClientMaterial,
  timeoutMs: number,
): Promise<string | null> {
  const presented = await probeServer(endpoint, material, timeoutMs);
  if (presented === null || presented === "plain" || !presented.isTrusted || presented.identityError) return null;
  return pemOf({ label: "CERTIFICATE", base64: presented.certificate.raw.toString("base64") });
}

function plaintextServerError(endpoint: string): ProaError {
  return tlsError(`Cannot connect to ${endpoint} with TLS: the server uses another protocol`, {
    subject: endpoint,
    hint:
      "a node without a certificate speaks plain HTTP: omit --ca and --cert, PROA_CA and PROA_CERT, or start " +
      "it with --cert",
  });
}

/** A server's certificate, and the TLS library's verdict on it. */
interface PresentedCertificate {
  readonly host: string;
  readonly certificate: X509Certificate;
  readonly identityError: Error | undefined;
  readonly isTrusted: boolean;
}

/** Returns `plain` if the server does not use TLS, and null if no server responds. */
function probeServer(
  target: string,
  material: ClientMaterial,
  timeoutMs: number,
): Promise<PresentedCertificate | "plain" | null> {
  const { endpoint, address } = unpin(target);
  if (!URL.canParse(`https://${endpoint}`)) return Promise.resolve(null); // an IPv6 address with a zone
  const { hostname, port } = new URL(`https://${endpoint}`);
  const to = { host: hostname.replace(/^\[|\]$/g, ""), port: Number(port || 443) };
  const pinned = address === undefined ? {} : { host: address, servername: to.host };
  let cleanup = (): void => undefined;
  const presented = new Promise<PresentedCertificate | "plain" | null>((resolve) => {
    const socket: TLSSocket = connect({ ...to, ...pinned, ...material, rejectUnauthorized: false }, () => {
      const peer = socket.getPeerCertificate();
      const certificate = parseCertificate(peer.raw, to.host);
      resolve({
        host: to.host,
        certificate,
        identityError: checkServerIdentity(to.host, peer),
        isTrusted: socket.authorized,
      });
    });
    socket.on("error", (error) => resolve(isNonTlsError(error) ? "plain" : null));
    socket.on("close", () => resolve(null));
    const timer = setTimeout(() => resolve(null), timeoutMs);
    cleanup = () => {
      clearTimeout(timer);
      socket.destroy();
    };
  });
  return presented.finally(() => cleanup());
}

/** Whether the error means that the response was not TLS. */
function isNonTlsError(error: Error): boolean {
  return /WRONG_VERSION|PROTOCOL|HANDSHAKE_FAILURE/.test(errorCode(error) ?? "");
}

/** The server is the subject of the error if no other CA would make its certificate acceptable. */
function verificationError(
  { host, certificate, identityError, isTrusted }: PresentedCertificate,
  { endpoint, ca, path }: { readonly endpoint: string; readonly ca: string | null; readonly path: string | null },
): ProaError | null {
  const { name, issuer, alternativeNames } = certificateDetails(certificate);
  const trustError = (reason: string, hint: string, subject?: string): ProaError =>
    tlsError(`Cannot trust ${endpoint}: the certificate of ${name} ${reason}`, {
      reason: "certificate_refused",
      subject,
      hint,
    });
  const invalidity = invalidityOf(certificate);
  if (invalidity !== null)
    return trustError(
      invalidity.reason,
      invalidity.hint ?? "issue a new certificate for this node: proa cert node",
      endpoint,
    );
  if (ca === null && !isTrusted)
    return trustError(
      `was signed by ${issuer}, which this machine does not trust`,
      "run proa context export on a host of the cluster, and proa context import on this machine; or specify the cluster's CA: --ca ca.crt",
    );
  const cas = parseCertificates(ca ?? "", path ?? "");
  if (!isTrusted && !cas.some((caCert) => hasSigned(caCert, certificate)))
    return trustError(issuerMismatch(certificate, cas, path ?? "--ca"), "specify this cluster's current CA with --ca");
  if (identityError !== undefined) {
    const names = alternativeNames.map((alternative) => alternative.replace(/^(?:DNS|IP):/, "")).join(", ");
    return trustError(
      `is for ${names === "" ? "no host" : names}, and not for ${host}`,
      isMemberName(name)
        ? `connect by a name in the certificate, or restart that node with --tls-san ${host}`
        : `connect by a name in the certificate, or issue one for this host: proa cert node ${host}`,
      endpoint,
    );
  }
  return null;
}
