/** Serial numbers of certificates. They are read from the DER, because each runtime prints them differently. */
import { childrenOf } from "./der.ts";

/** A serial number as the cluster stores it. */
export interface Serial {
  /** See {@link normalSerial}. */
  readonly serial: string;
  /**
   * The two's complement of a negative number, as a certificate encodes it. Format (0.5.0): a revocation that a node on
   * Deno has stored has only this form.
   */
  readonly complement?: string;
}

/** The readings of a serial number that a person has typed or pasted. */
export interface TypedSerial {
  readonly hexadecimal: Serial;
  /** Null unless all digits are decimal digits. */
  readonly decimal: Serial | null;
}

const integerTag = 0x02;
/** RFC 5280 §4.1.2.2 allows 20 bytes, but not every CA obeys it. */
const digitsMax = 128;
/** Bounds the work for a typed number. */
const typedLengthMax = 1024;
const drawnDigits = 32;
const renewalDigits = 8;

/** The serial number of a certificate, as {@link integerText} prints it. */
export function serialNumberIn(der: Uint8Array): string {
  const [signedPart] = childrenOf(childrenOf({ content: Buffer.from(der) })[0]);
  return integerText(childrenOf(signedPart).find(({ tag }) => tag === integerTag)?.content ?? Buffer.of(0));
}

/** The content of a DER integer as OpenSSL prints it: `0`, or an optional minus and whole bytes in hexadecimal. */
export function integerText(content: Buffer): string {
  const value = BigInt.asIntN(8 * content.length, BigInt(`0x0${content.toString("hex")}`));
  if (value === 0n) return "0";
  return value < 0n ? `-${wholeBytes((-value).toString(16))}` : wholeBytes(value.toString(16));
}

/** `number` is hexadecimal, with an optional minus. */
export function serialOf(number: string): Serial {
  const serial = normalSerial(number);
  if (!number.startsWith("-")) return { serial };
  const value = -BigInt(`0x${number.slice(1)}`);
  let bits = 8;
  while (BigInt.asIntN(bits, value) !== value) bits += 8;
  const complement = normalSerial(BigInt.asUintN(bits, value).toString(16));
  return complement === serial ? { serial } : { serial, complement };
}

/** The texts under which a record may name the number. */
export function serialForms({ serial, complement }: Serial): readonly string[] {
  return complement === undefined ? [serial] : [serial, complement];
}

/** Whether the number has the length of those that proa draws, which leaves room for {@link renewedSerial}. */
export function isDrawnSerial(serial: string): boolean {
  return serial.length === drawnDigits;
}

/**
 * The number of a renewal: that of the first certificate, followed by the second of the renewal. Any certificate therefore
 * leads to the first, although no record lists the renewals. `renewedAt` is in milliseconds since 1970.
 */
export function renewedSerial(first: string, renewedAt: number): string {
  return first + (Math.floor(renewedAt / 1000) >>> 0).toString(16).toUpperCase().padStart(renewalDigits, "0");
}

/** The number of the first certificate, if `serial` has the length of a {@link renewedSerial}; otherwise null. */
export function firstSerialOf(serial: string): string | null {
  return serial.length === drawnDigits + renewalDigits ? serial.slice(0, drawnDigits) : null;
}

/** Whole bytes in upper-case hexadecimal, without a sign. `digits` must be hexadecimal. */
export function normalSerial(digits: string): string {
  return wholeBytes(digits.replace(/^[-0]+/, "").slice(-digitsMax) || "0");
}

function wholeBytes(digits: string): string {
  return (digits.length % 2 === 0 ? digits : `0${digits}`).toUpperCase();
}

/**
 * Reads `4F1A`, `4f:1a`, `4f 1a`, `0x4f1a`, `serial=4F1A`, `20250` or `20250 (0x4f1a)`, each also negative. Returns null
 * for any other text, and for a short word such as `ada`, which is more likely a name.
 */
export function parseSerial(text: string): TypedSerial | null {
  const trimmed = text.trim().replaceAll(/\\\r?\n/g, ""); // OpenSSL wraps a long number
  if (trimmed.length > typedLengthMax || /^[A-Fa-f][a-f]{1,14}$/.test(trimmed)) return null;
  const number = trimmed
    .replace(/^-?\d+ \((-?0x\w+)\)$/, "$1")
    .replace(/^\(Negative\)/, "-")
    .replace(/^\w\w(?: \w\w){3,}$/, (bytes) => bytes.replaceAll(" ", ""))
    .replace(/^serial=|(?<=^-?)0x|:/gi, "");
  if (!/^-?[0-9a-f]+$/i.test(number)) return null;
  return {
    hexadecimal: serialOf(number),
    decimal: /^-?\d+$/.test(number) ? serialOf(BigInt(number).toString(16)) : null,
  };
}
