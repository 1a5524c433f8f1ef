/** Serial numbers of certificates, in the one form that proa stores and prints. */

/** RFC 5280 §4.1.2.2 allows 20 bytes, but not every CA obeys it. */
const digitsMax = 128;

/** Whole bytes in upper-case hexadecimal, as `openssl x509 -serial` prints them. `digits` must be hexadecimal. */
export function normalSerial(digits: string): string {
  const significant =
    digits
      .toUpperCase()
      .replace(/^[-0]+/, "")
      .slice(-digitsMax) || "0";
  return significant.length % 2 === 0 ? significant : `0${significant}`;
}

/**
 * Reads `4F1A`, `4f:1a`, `0x4f1a`, `serial=4F1A` or `20250 (0x4f1a)`. Returns null for any other text, and for a short
 * word such as `ada`, which is more likely a name.
 */
export function parseSerial(text: string): string | null {
  const trimmed = text.trim();
  if (/^[A-Fa-f][a-f]{1,14}$/.test(trimmed)) return null;
  const digits = trimmed.replace(/^\d+ \((0x\w+)\)$/, "$1").replace(/^(?:serial=|0x)|:/gi, "");
  return /^[0-9a-f]+$/i.test(digits) && digits.length <= digitsMax ? normalSerial(digits) : null;
}
