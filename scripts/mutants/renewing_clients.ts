/** Bugs in the renewal and the end of client certificates, which the oracle of the fault "renewals" must find. */
import { type Edit, type Mutant, wholeMutant } from "./mutant.ts";

function renewalMutant(name: string, ...edits: readonly Edit[]): Mutant {
  return { ...wholeMutant(`renewing clients: ${name}`, ...edits), faults: ["renewals"] };
}

const context = "src/service/access/client_context.ts";
const holders = "src/service/join/ca_holders.ts";
const records = "src/service/access/certificate_records.ts";
const renewal = "src/service/access/certificate_renewal.ts";

/** A bug that the test with `title` finds. */
function testedMutant(name: string, title: string, edit: Edit): Mutant {
  const scenario = { file: "test/service/certificate_renewal_test.ts", title };
  return { name: `renewing clients: ${name}`, edits: [edit], scenario };
}

export const renewingClientMutants: readonly Mutant[] = [
  renewalMutant("a copied serial number is renewed", {
    file: records,
    find: "(parse(records).issuedByKey.get(keyId) ?? []).filter(",
    replace: "issuedIn(records).filter((one) => hasSerial(one, serialNumber)).filter(",
  }),
  renewalMutant("a key is renewed under any name", {
    file: records,
    find: ".filter(({ name }) => name === commonName);",
    replace: ";",
  }),
  renewalMutant("an expired key is renewed", {
    file: "src/service/access/valid_record.ts",
    find: "record === null || lastExpiryOf(record) < context.platform.wallTime()",
    replace: "record === null",
  }),
  renewalMutant("every issued certificate is renewable", {
    file: "src/service/access/certificate_issue.ts",
    find: "lifetimeMs: renewable ? lifetimeMs : null,",
    replace: "lifetimeMs,",
  }),
  renewalMutant("a follower renews from the records that it has", {
    file: context,
    find: "await catchUp(call);",
    replace: "",
  }),
  renewalMutant("a successor lasts longer than its predecessor", {
    file: context,
    find: "signedAt, lifetimeMs, firstSerial });",
    replace: "signedAt, lifetimeMs: lifetimeMs + 1000, firstSerial });",
  }),
  renewalMutant("a revocation spares the other certificates of the key", {
    file: "src/service/access/revoked_certificates.ts",
    find: "for (const certificate of revokedIn(records)) {",
    replace: "for (const certificate of revokedIn(records).slice(0, 0)) {",
  }),
  renewalMutant("an open connection outlasts its certificate", {
    file: "src/service/access/expired_certificates.ts",
    find: "if (this.exempt.has(certificate)) return null;",
    replace: "if (now > 0) return null;",
  }),
  renewalMutant("a new user gets the certificates of a removed one", {
    file: "src/store/removed_users.ts",
    find: "  const listed = records.list(issuedRecordPrefix)",
    replace: "  if (name !== '') return records;\n  const listed = records.list(issuedRecordPrefix)",
  }),
  renewalMutant("a forger uses the routes of root during a rotation", {
    file: "src/service/access/access.ts",
    find: 'need === "root" ? this.guard',
    replace: "false ? this.guard",
  }),
  renewalMutant("a renewal counts before its machine has saved it", {
    file: renewal,
    find: "{ name: machine, ca: signer, expiresAt }",
    replace: "{ name: machine, ca: newestCa, expiresAt }",
  }),
  renewalMutant("a rotation waits only for the machines that have asked", {
    file: holders,
    find: "if (host !== undefined) return [];",
    replace: "if (host !== null) return [];",
  }),
  renewalMutant("a machine of the new CA holds a rotation up", {
    file: holders,
    find: ".filter((machine) => machine.ca === ca)",
    replace: "",
  }),
  renewalMutant("a certificate is renewed only for a rotation", {
    file: renewal,
    find: " - record.lifetimeMs / 2;",
    replace: " + record.lifetimeMs;",
  }),
  renewalMutant("a context keeps its first endpoints", {
    file: "src/client/context/refresh.ts",
    find: "source.isCertain && follows ?",
    replace: "false ?",
  }),
  renewalMutant("a record keeps every certificate of a machine", {
    file: "src/service/access/certificate_machines.ts",
    find: "machines: [...lapsed, ...machines.filter((one) => one !== known), entry]",
    replace: "machines: [entry, ...(record.machines ?? [])]",
  }),
  testedMutant("a renewing key hides the expiry of another", "hides the expiry of no other key", {
    file: "src/service/access/certificate_expiry.ts",
    find: "(dated, outsideContexts, now)",
    replace: "(dated, dated, now)",
  }),
  testedMutant("an upgrade makes a guest permanent", "a short certificate of 0.7.0", {
    file: "src/service/access/certificate_claims.ts",
    find: "renewsAfterClaim(lifetimeMs)",
    replace: "true",
  }),
];
