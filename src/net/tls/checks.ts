/** Validates certificates before a peer rejects them. Errors name the problem, the subject and the relevant date. */
import type { X509Certificate } from "node:crypto";
import type { ProaError } from "../../lib/errors.ts";
import type { ClientMaterial, TlsPaths } from "./credentials.ts";
import { factsOf, parseCertificate, parseKey, type Usage } from "./inspect.ts";
import { splitPem, tlsError } from "./pem.ts";
import { instantText } from "./instant.ts";

/** Throws TLS_FAILED for the first problem that prevents using the files at `paths` for `usages`. */
export function checkMaterial(material: ClientMaterial, paths: TlsPaths, usages: readonly Usage[]): void {
  const named = splitPem(material.ca ?? "").map((pem) => parseCertificate(pem, paths.ca ?? ""));
  // Expired CAs may remain next to new CAs.
  const authorities = named.filter((authority) => dateProblem(authority, "") === null);
  if (named[0] !== undefined && authorities.length === 0) refuse(dateProblem(named[0], paths.ca ?? ""));
  if (material.cert === undefined || paths.cert === null) return;
  const chain = splitPem(material.cert).map((pem) => parseCertificate(pem, paths.cert ?? ""));
  const [own, ...between] = chain;
  if (own === undefined) return;
  const keyPath = paths.key ?? paths.cert;
  const key = parseKey({ path: keyPath, certificates: [], keys: [material.key ?? ""] });
  const { name } = factsOf(own);
  if (!own.checkPrivateKey(key)) {
    throw tlsError(`Cannot use the certificate of ${name} in ${paths.cert}: the key in ${keyPath} does not match it`, {
      hint: "specify the matching key with --key",
    });
  }
  refuse(dateProblem(own, paths.cert));
  refuse(usageProblem(own, paths.cert, usages));
  if (authorities.length > 0) refuse(issuerProblem(own, { between, authorities }, paths));
}

function refuse(problem: ProaError | null): void {
  if (problem !== null) throw problem;
}

/** Checks that `certificate` is within its validity period. */
function dateProblem(certificate: X509Certificate, path: string): ProaError | null {
  const { name, from, until, isAuthority } = factsOf(certificate);
  const now = Date.now();
  const reason =
    now > until.getTime()
      ? `expired ${instantText(until)}`
      : now < from.getTime()
        ? `is not valid yet: its validity begins ${instantText(from)}`
        : null;
  if (reason === null) return null;
  const hint =
    now < from.getTime()
      ? "check the clock of this machine: date"
      : `issue a new certificate: proa cert ${isAuthority ? "ca" : "node, or proa cert client"}`;
  return tlsError(`Cannot use ${path}: the certificate of ${name} ${reason}`, { hint });
}

function usageProblem(certificate: X509Certificate, path: string, wanted: readonly Usage[]): ProaError | null {
  const { name, usages } = factsOf(certificate);
  const missing = usages === null ? undefined : wanted.find((usage) => !usages.includes(usage));
  if (missing === undefined) return null;
  return tlsError(`Cannot use ${path}: the certificate of ${name} is not for a ${missing}`, {
    hint: "node certificates need the extended key usages serverAuth and clientAuth; proa cert node sets both",
  });
}

/** Checks that a chain leads from `certificate` to a trusted CA. */
function issuerProblem(
  certificate: X509Certificate,
  known: { readonly between: readonly X509Certificate[]; readonly authorities: readonly X509Certificate[] },
  { ca, cert }: TlsPaths,
): ProaError | null {
  const passed = new Set<X509Certificate>();
  let current = certificate;
  for (;;) {
    const isSigner = (candidate: X509Certificate): boolean => hasSigned(candidate, current);
    if (known.authorities.some((authority) => isSigner(authority) || authority.raw.equals(current.raw))) return null;
    const next = known.between.find((candidate) => isSigner(candidate) && !passed.has(candidate));
    if (next === undefined) break;
    passed.add(next);
    current = next;
  }
  const { name } = factsOf(certificate);
  const { issuer } = factsOf(current);
  const trusted = known.authorities.map((authority) => factsOf(authority).name).join(", ");
  return tlsError(
    `Cannot use ${cert}: the certificate of ${name} was signed by ${issuer}, but ${ca} contains ${trusted}`,
    {
      hint: "specify the issuing CA with --ca, or issue a new certificate with proa cert node or proa cert client",
    },
  );
}

/** Whether `issuer` has signed `certificate`. */
export function hasSigned(issuer: X509Certificate, certificate: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}
