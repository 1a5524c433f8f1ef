/**
 * Decides which certificate a serial number or a file means. A revocation is permanent and its success is trusted, so
 * doubtful input is an error. Each function throws INVALID_REQUEST for `action`.
 */
import { invalidRequest, proa } from "../../lib/errors.ts";
import { listText } from "../../lib/phrases.ts";
import { nearest } from "../../lib/suggestion.ts";
import { splitPem } from "../../net/tls/pem.ts";
import { normalSerial, type Serial, serialForms, type TypedSerial } from "../../net/tls/serial_number.ts";
import type { CertificateIdentity, Cryptography } from "../join/cryptography.ts";
import { certificateId, type StoredCertificate } from "./certificate_records.ts";

/** From this length, the decimal and the hexadecimal reading are so far apart that no CA has issued both. */
const unambiguousDigitsMin = 10;
/** The lengths of the random serial numbers of proa, OpenSSL and Go, in hexadecimal digits. */
const randomDigits = { min: 30, max: 40 };
/** The numbers that proa issues have 16 bytes. */
const ownDigits = 32;
/** A serial number has at most 20 bytes (RFC 5280, section 4.1.2.2), so only SHA-1 can be mistaken for one. */
const fingerprintDigits = { sha1: 40, sha256: 64 };
/** A CA may count up from a random number, as OpenSSL does. Its certificates are then within this distance. */
const counterSpan = 0x100000n;
/** A shorter number may be a part of a random number by chance. */
const fragmentDigitsMin = 8;
/** Each link of a chain is compared with every CA of a file. */
const chainLengthMax = 10;

export interface SerialLookup {
  readonly typed: TypedSerial;
  readonly known: readonly StoredCertificate[];
  /** Whether the cluster was created with `--init`. */
  readonly hasOwnCa: boolean;
  /** The CAs that the cluster trusts. */
  readonly cas?: readonly StoredCertificate[];
}

/** The known certificate with the typed serial number, or null. The hexadecimal reading takes precedence. */
export function findBySerial(
  action: string,
  { typed, known }: Omit<SerialLookup, "hasOwnCa">,
): StoredCertificate | null {
  const matches = withSerial(known, typed.hexadecimal);
  const [match = null, other] = matches.length === 0 && isLong(typed) ? withSerial(known, typed.decimal) : matches;
  if (other !== undefined)
    throw invalidRequest(action, `several CAs have used the serial number ${other.serial}`, "specify the certificate");
  return match;
}

/**
 * Throws if a number that {@link findBySerial} has not found is a mistake. Otherwise it may belong to a certificate that
 * was signed offline.
 */
export function rejectMistake(action: string, lookup: SerialLookup): void {
  const { typed, known, hasOwnCa, cas = [] } = lookup;
  // A CA that counts from 1 may share its short number with a client.
  const [ca] = isLong(typed) ? readingsOf(typed).flatMap((number) => withSerial(cas, number)) : [];
  if (ca !== undefined) throw invalidRequest(action, `${ca.name} is a CA`, "specify the certificate of a client");
  const { serial } = typed.hexadecimal;
  if (typed.notation === "ambiguous") {
    const meant = withSerial(known, typed.decimal).find(({ revokedAt }) => revokedAt === undefined);
    if (meant !== undefined)
      throw invalidRequest(
        action,
        `no known certificate has this number in hexadecimal, but ${labelOf(meant)} has it in decimal`,
        `specify 0x${meant.serial} for that certificate, or 0x${serial} for an unlisted certificate`,
      );
  }
  const problem = `the cluster knows no certificate with the serial number ${serial}`;
  const similar = known.find((one) => one.name !== undefined && isMistyped(lookup, one.serial));
  if (similar !== undefined)
    throw invalidRequest(action, `${problem}, which resembles ${labelOf(similar)}`, [
      "copy the whole number from ",
      proa`cert ls`,
      ", or specify the certificate's file",
    ]);
  const hasPossibleLength = hasOwnCa
    ? readingsOf(typed).some((one) => one.serial.length === ownDigits)
    : serial.length !== fingerprintDigits.sha256;
  const isPossible = hasPossibleLength || typed.notation === "openssl";
  const remark = Object.values(fingerprintDigits).includes(serial.length) ? "; it has the length of a fingerprint" : "";
  if (!isPossible && !known.some((one) => one.serial === serial))
    throw invalidRequest(action, `${problem}, and issues no such numbers${remark}`, [
      "find the number with ",
      proa`cert ls`,
      "; if another tool has signed the certificate, specify its file, or the output of openssl x509 -noout -serial",
    ]);
}

/** The numbers to revoke for an unlisted certificate. Revoking both readings of a long number harms no other certificate. */
export function readingsOf(typed: TypedSerial): readonly [Serial, ...Serial[]] {
  const { hexadecimal, decimal, notation } = typed;
  return decimal !== null && notation === "ambiguous" && isLong(typed) ? [hexadecimal, decimal] : [hexadecimal];
}

/** The one certificate in `text` that is not a CA. The text may also have keys, and the chain in any order. */
export function findLeaf(
  action: string,
  text: string,
  cryptography: Cryptography,
): CertificateIdentity & { readonly pem: string } {
  const all = identitiesIn(text, cryptography);
  const [first] = all;
  if (first === undefined) throw invalidRequest(action, "certificate is not a certificate in PEM format");
  if (all.length < certificateCount(text))
    throw invalidRequest(
      action,
      "one of the certificates is corrupt or truncated",
      "specify only the certificate of the client",
    );
  // A CA of X.509 version 1 has no extension that marks it.
  const hasSignedOther = (pem: string): boolean =>
    all.some((other) => other.pem.trim() !== pem.trim() && cryptography.hasSigned(pem, other.pem));
  const found = all.filter(({ isCa, pem }) => !isCa && !hasSignedOther(pem));
  const leaves = [...new Map(found.map((one) => [certificateId(one), one])).values()];
  const [leaf] = leaves;
  if (leaf === undefined) throw invalidRequest(action, `${first.name} is a CA`, "specify the certificate of a client");
  if (leaves.length > 1)
    throw invalidRequest(
      action,
      `${leaves.length} certificates were given: ${listText(leaves.map(labelOf))}`,
      "nothing was changed; specify one certificate at a time",
    );
  return leaf;
}

/** `leaf`, followed by the CAs in `text` that lead to it. */
export function chainOf(leaf: string, text: string, cryptography: Cryptography): readonly string[] {
  const cas = identitiesIn(text, cryptography).filter(({ isCa }) => isCa);
  const chain = new Set([leaf]);
  for (const link of chain)
    for (const { pem } of cas) if (chain.size < chainLengthMax && cryptography.hasSigned(pem, link)) chain.add(pem);
  return [...chain];
}

/** The readable certificates of a PEM text. */
export function identitiesIn(text: string, cryptography: Cryptography): readonly ReturnType<typeof findLeaf>[] {
  return splitPem(text).flatMap((pem) => {
    const identity = cryptography.identityOf(pem);
    return identity === null ? [] : { ...identity, pem };
  });
}

/** How many certificates begin in a PEM text, whether or not they are complete. */
export function certificateCount(text: string): number {
  return text.match(/-----BEGIN (?:\w+ )?CERTIFICATE-----/g)?.length ?? 0;
}

/** Leaves out the revocations of a number alone, which may be earlier mistakes. */
function withSerial(known: readonly StoredCertificate[], number: Serial | null): readonly StoredCertificate[] {
  const forms = number === null ? [] : serialForms(number);
  return known.filter(
    (one) => one.name !== undefined && serialForms(one).some((form) => forms.includes(normalSerial(form))),
  );
}

function isLong({ hexadecimal }: TypedSerial): boolean {
  return hexadecimal.serial.length >= unambiguousDigitsMin;
}

function isRandom({ length }: string): boolean {
  return length >= randomDigits.min && length <= randomDigits.max;
}

/** Two random numbers never resemble each other, in either base. */
function isMistyped({ typed, hasOwnCa }: SerialLookup, serial: string): boolean {
  if (!isRandom(serial)) return false;
  const value = BigInt(`0x${serial}`);
  const distances = readingsOf(typed).map((one) => BigInt(`0x${one.serial}`) - value);
  const mayCount = !hasOwnCa || typed.notation === "openssl";
  if (mayCount && distances.some((distance) => -counterSpan < distance && distance < counterSpan)) return false;
  const digits = typed.hexadecimal.serial.replace(/^0/, "");
  const texts = typed.decimal === null ? [serial] : [serial, String(value)];
  const overlaps = (text: string): boolean => text.includes(digits) || digits.includes(text);
  return digits.length >= fragmentDigitsMin && (texts.some(overlaps) || nearest(digits, texts, 4) !== null);
}

function labelOf({ serial, name }: StoredCertificate): string {
  return `${serial} of ${name}`;
}
