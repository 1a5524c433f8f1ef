/** The schemas of the responses about client certificates. */
import { z } from "zod";
import { boolean, number, positive, text } from "./schema_parts.ts";

const ifKnown = text.nullable().describe("null if the cluster knows only the serial number");

export const clientCertificate = z.strictObject({
  serial: text.describe("in upper-case hexadecimal; that of the newest renewal"),
  name: ifKnown,
  issuer: ifKnown,
  node: positive.nullable().describe("the member on whose host this is the certificate of root"),
  expires_at: ifKnown,
  revoked_at: text.nullable(),
  renewable: boolean
    .optional()
    .describe("whether its client can renew it; absent for that of a host, and until the cluster knows its key"),
  lifetime_ms: number
    .optional()
    .describe("the lifetime that it was issued with; absent until the cluster knows its key"),
  contested: boolean.optional().describe("set if clients have presented it with different keys, so one is forged"),
  missed_by: z.array(text).optional().describe("only in `expiring`: the machines that have missed their renewal"),
  machines: z
    .array(
      z.strictObject({
        name: text,
        expires_at: text,
        old_ca: boolean.describe("whether the CA that signed it is being replaced"),
      }),
    )
    .optional()
    .describe("the machines whose context has its key, each with the certificate that it has last presented"),
});
export const issuedCertificate = clientCertificate.extend({
  certificate: text.describe("in PEM, followed by its chain"),
  ca: text.describe("the CAs that the client must trust, in PEM"),
});
export const clientContext = z.strictObject({
  digest: text.describe("changes when this response would"),
  endpoints: z.array(text).describe("the client addresses of the members"),
  ca: text.nullable().describe("the CAs that the client must trust, in PEM; null unless the cluster has its own CA"),
  ended_cas: z.array(text).describe("the key ids of the cluster's former CAs, which the client should no longer trust"),
  certificate: text.nullable().describe("the renewed certificate and its chain, in PEM; null if none is due"),
  renew_in_ms: number
    .nullable()
    .describe("when the newest of the two certificates is due; null if the certificate is not renewed"),
});
export const clientCertificates = z.strictObject({
  certificates: z.array(clientCertificate),
  expiring: z
    .array(clientCertificate)
    .optional()
    .describe(
      "the certificates without a successor, from 30 days before their expiry to 7 days after it; they expire with their CA at the latest; one that machines renew is included once a machine is in the last quarter of its lifetime",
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
