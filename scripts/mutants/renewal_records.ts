/** Bugs in the rules by which the cluster records, renews and revokes the key of a client. */
import type { Mutant } from "./mutant.ts";

/** A bug in `file` of the access layer, which the test with `title` finds. */
function bug(name: string, title: string, [file, find, replace]: readonly [string, string, string]): Mutant {
  return {
    name: `renewal records: ${name}`,
    edits: [{ file: `src/service/access/${file}.ts`, find, replace }],
    scenario: { file: "test/service/certificate_renewal_test.ts", title },
  };
}

export const renewalRecordMutants: readonly Mutant[] = [
  bug("a key is renewed under any name", "renews only recorded", [
    "certificate_records",
    "name === commonName",
    "true",
  ]),
  bug("an expired record renews", "an expired record", [
    "valid_record",
    " || lastExpiryOf(record) < context.platform.wallTime()",
    "",
  ]),
  bug("a certificate of an ended CA is renewed", "once its CA has ended", [
    "certificate_renewal",
    "signerOf(context, certificate)?.keyId ?? null",
    'signerOf(context, certificate)?.keyId ?? ""',
  ]),
  bug("a follower signs from its own records", "has missed a revocation", [
    "client_context",
    "await catchUp(call);",
    "",
  ]),
  bug("a renewal restores a deleted record", "revocation of the key", [
    "certificate_list",
    "updated.map((one) => updateChange(records, one))",
    "updated.map((one) => ({ ...updateChange(records, one), ifRevision: undefined }))",
  ]),
  bug("the entry of a machine moves back", "share one renewal", [
    "certificate_machines",
    "next.expiresAt > known.expiresAt",
    "next.expiresAt !== known.expiresAt",
  ]),
  bug("a revocation spares the key", "number of the first certificate", [
    "revoked_certificates",
    "this.inherited.add(key);",
    "void 0;",
  ]),
  bug("a revocation spares unknown renewals", "renewals that it does not know", [
    "revoked_certificates",
    "this.inherited.add(certificate.serial);",
    "void 0;",
  ]),
  bug("a key is claimed during a rotation", "the start of a rotation", [
    "certificate_claims",
    " || authority.previous !== undefined",
    "",
  ]),
  bug("a key is claimed after a restore", "the restore of a backup", [
    "certificate_claims",
    "isInheritedCa(node.records, cert)",
    "false",
  ]),
  bug("a key is claimed after a removal", "the removal of a member", [
    "certificate_claims",
    "unknownTo.includes(id)",
    "true",
  ]),
  bug("an unrecorded certificate vouches", "an unrecorded certificate gets no key", [
    "certificate_vouching",
    "identity.since === null) return false",
    "identity.since === null) return true",
  ]),
  bug("a restore revives expired records", "valid in the backup", ["lost_renewals", "expiresAt >= savedAt && ", ""]),
];
