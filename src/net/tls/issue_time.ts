/**
 * The time at which a certificate was issued. Its validity does not show that time, because certificates are backdated and
 * count in seconds. proa therefore ends its serial numbers with the time, in milliseconds since 1970.
 */

export interface DatedCertificate {
  /** Hexadecimal. */
  readonly serial: string;
  /** Milliseconds since 1970. */
  readonly validFrom: number;
}

/** Certificates are backdated, so that a host whose clock is behind accepts them. */
export const backdateMs = 3_600_000;
const serialBytes = 16;
const timeBytes = 6;
/** The time between the choice of a validity and the signature. Milliseconds. */
const signingMsMax = 60_000;

/** Positive and unique, because CAs and browsers identify certificates by their serial number. */
export function datedSerial(randomBytes: (count: number) => Uint8Array, now: number): string {
  const bytes = Buffer.from(randomBytes(serialBytes));
  bytes.writeUInt8((bytes.readUInt8(0) & 0x3f) | 0x40, 0);
  bytes.writeUIntBE(now, serialBytes - timeBytes, timeBytes);
  return bytes.toString("hex");
}

/** The certificate was not issued before this time. */
export function earliestIssueOf(certificate: DatedCertificate): number {
  return timeInSerial(certificate) ?? certificate.validFrom;
}

/** The certificate was not issued after this time, unless its CA backdates by more than proa does. */
export function latestIssueOf(certificate: DatedCertificate): number {
  return timeInSerial(certificate) ?? certificate.validFrom + backdateMs + 1000;
}

/** Null for the serial number of another tool: a random one passes for a time with a probability of 1 in 77 million. */
function timeInSerial({ serial, validFrom }: DatedCertificate): number | null {
  if (serial.length !== 2 * serialBytes) return null;
  const time = Number.parseInt(serial.slice(-2 * timeBytes), 16);
  return validFrom <= time && time <= validFrom + backdateMs + signingMsMax ? time : null;
}
