/** Bugs in the rules that end access together with a user, a host or a space. */
import type { Mutant, Scenario } from "./mutant.ts";

const users = "src/store/removed_users.ts";
const ended = "src/service/access/ended_certificates.ts";
const passwords = "src/service/access/own_password.ts";

const inStore = (title: string): Scenario => ({ file: "test/store/removed_users_test.ts", title });
const inService = (title: string): Scenario => ({ file: "test/service/removal_test.ts", title });
const afterRemoval = inService("only a certificate from after a removal counts");

function bug(name: string, scenario: Scenario, file: string, find: string, replace: string): Mutant {
  return { name: `ended access: ${name}`, edits: [{ file, find, replace }], scenario };
}

export const endedAccessMutants: readonly Mutant[] = [
  bug("an unlisted certificate outlasts its user", afterRemoval, ended, "issuedAt <= removal.removedAt", "false"),
  bug("a listed certificate outlasts its user", afterRemoval, users, "...(revocations ?? []),", ""),
  bug(
    "a full list leaves a time for unlisted certificates",
    inStore("do not fit"),
    users,
    " || revocations === null",
    "",
  ),
  bug(
    "the list revives a certificate from before the removal",
    afterRemoval,
    "src/service/access/listing_after_removal.ts",
    "removedAt === null ||",
    "true ||",
  ),
  bug(
    "an issue races with the removal of its user",
    inService("issued during the removal"),
    "src/service/access/certificate_list.ts",
    'unlessUserIsRemoved(records, certificate.name ?? ""),',
    "",
  ),
  bug(
    "a new user inherits a certificate of 0.7.0",
    inService("that 0.7.0 has listed"),
    "src/service/access/users.ts",
    "await revokeBeforeAddition(call, changes);",
    "",
  ),
  bug(
    "a follower forwards without naming the subject",
    inService("has missed the removal"),
    "src/service/access/revoked_certificates.ts",
    ", ...subjects.map(subjectText)",
    "",
  ),
  bug("an unlisted certificate outlasts its host", inService("listed or not"), ended, "hosts.get(host) ?? ", ""),
  bug("a listed certificate outlasts its host", inService("listed or not"), ended, "hosts.get(keyId) ?? ", ""),
  bug(
    "a new space inherits permissions",
    inStore("inherits no permission"),
    "src/store/commands.ts",
    'change.kind === "create" ? change :',
    'change.kind === "create" ? null :',
  ),
  bug("a certificate replaces a password", inService("a first password"), passwords, " && identity.since !== null", ""),
];
