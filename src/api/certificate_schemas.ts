/** The schemas of the responses about client certificates. */
import { z } from "zod";
import { positive, text } from "./schema_parts.ts";

const ifKnown = text.nullable().describe("null if the cluster knows only the serial number");

export const clientCertificate = z.strictObject({
  serial: text.describe("in upper-case hexadecimal"),
  name: ifKnown,
  issuer: ifKnown,
  node: positive.nullable().describe("the member on whose host this is the certificate of root"),
  expires_at: ifKnown,
  revoked_at: text.nullable(),
});
export const clientCertificates = z.strictObject({
  certificates: z.array(clientCertificate),
  expiring: z
    .array(clientCertificate)
    .optional()
    .describe(
      "the certificates without a successor, from 30 days before their expiry to 7 days after it; they expire with their CA at the latest",
    ),
});

export const revokedCertificate = clientCertificate.extend({
  remaining_access: z
    .strictObject({
      password: z
        .boolean()
        .nullable()
        .describe("whether the user can sign in with a password; null for an unknown user"),
      certificates: z.array(text).describe("the serial numbers of the user's valid certificates in the list"),
      anonymous: z.boolean().describe("whether this node serves clients without any credentials"),
      trusted_issuer: z
        .boolean()
        .nullable()
        .describe("whether the given certificates lead to a CA that this node trusts; null for a serial number"),
    })
    .optional(),
});
