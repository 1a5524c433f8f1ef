/** Bugs in the limits on the credentials of old disks. The tests of `rotation_guard_test.ts` find them. */
import type { Mutant } from "./mutant.ts";

const guard = "src/service/access/rotation_guard.ts";
const access = "src/service/access/access.ts";
const rotation = "src/service/join/guarded_rotation.ts";

const everyRoute = "without users, a forged certificate";
const oldNode = "without users, a node certificate of the old CA";
const starter = "a plain rotation can only end it earlier";
const belowLevel = "a rotation below level 10";

function guardMutant(name: string, title: string, file: string, find: string, replace: string): Mutant {
  const scenario = { file: "test/server/rotation_guard_test.ts", title };
  return { name: `rotation guard: ${name}`, edits: [{ file, find, replace }], scenario };
}

export const rotationGuardMutants: readonly Mutant[] = [
  guardMutant(
    "a forged certificate uses the routes of root",
    everyRoute,
    access,
    'need === "root" ? this.guard',
    "false ? this.guard",
  ),
  guardMutant(
    "a forged certificate sends any command",
    everyRoute,
    access,
    "body, Rights.onAllKeys",
    "body, Rights.all",
  ),
  guardMutant(
    "the old key of a host counts as recorded",
    everyRoute,
    guard,
    "isHostKey(records, certificate.keyId) ?",
    "false ?",
  ),
  guardMutant(
    "an expired record still counts",
    "its record has expired",
    guard,
    "until < this.platform.wallTime()",
    "until < 0",
  ),
  guardMutant(
    "any voucher is accepted",
    oldNode,
    guard,
    '!isSameSecret(forwarded?.voucher ?? "", guard.voucher)',
    "!forwarded?.voucher",
  ),
  guardMutant(
    "a node that missed the start needs no voucher",
    "without users, a node that has missed the start",
    guard,
    "return !isSameSecret(",
    "return false && !isSameSecret(",
  ),
  guardMutant(
    "a token lifts the limit without users",
    "a token lifts no limit",
    guard,
    " && this.node.rules(groupZero).enabled",
    "",
  ),
  guardMutant(
    "an old node certificate moves any member",
    oldNode,
    "src/protocols/rest/cluster/cluster_routes.ts",
    "body.move.id ===",
    "null !==",
  ),
  guardMutant(
    "an invented node id is a peer",
    oldNode,
    "src/server/managed/certificate_policy.ts",
    "...members.retired]",
    "id]",
  ),
  guardMutant("any limited key ends a rotation", starter, rotation, "!isStarter || ", ""),
  guardMutant("a limited key prolongs a rotation", starter, rotation, "addsForce || isLater", "addsForce"),
  guardMutant("a limited key forces a rotation", starter, rotation, "addsForce || isLater", "isLater"),
  guardMutant("a limited key drops the wait for clients", starter, rotation, "request.overlap_ms !== 0", "false"),
  guardMutant(
    "an upgrade leaves a rotation unguarded",
    "an upgrade guards",
    rotation,
    "rotation === null || guardIn(records) !== null",
    "true",
  ),
  guardMutant(
    "without a guard, tokens outlast their CA",
    belowLevel,
    rotation,
    "else await endAccessTokens(",
    "else await changeRecords(",
  ),
  guardMutant(
    "without a guard, a node that is cut off accepts old tokens",
    belowLevel,
    "src/service/access/ca_trust.ts",
    "return hasOldSecret &&",
    "return false &&",
  ),
  guardMutant(
    "a restore keeps the guard",
    "a restore ends the guard",
    "src/recovery/restored_ca.ts",
    "{ name: guardRecord, value: null },",
    "",
  ),
];
