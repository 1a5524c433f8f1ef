/** Bugs in the rules for certificates. The seeds of `proa sim --whole` with the fault "rotations" find them. */
import { type Mutant, wholeMutant } from "./mutant.ts";

const adoption = "src/service/join/ca_adoption.ts";
const rotation = "src/service/join/ca_rotation.ts";
const holders = "src/service/join/ca_holders.ts";
const trust = "src/service/access/ca_trust.ts";
const policy = "src/server/managed/certificate_policy.ts";
const directory = "src/server/managed/pki_directory.ts";
const maintenance = "src/server/managed/pki_maintenance.ts";

const acceptsOldPeers = { file: maintenance, find: "pki.supersede(authority.previous.cert);", replace: "void 0;" };
const confirmsEarly = { file: adoption, find: "value: isSuperseded ? value : null", replace: "value" };

/** A bug in the wait for clients, which the test with `title` finds. */
function holderMutant(name: string, title: string, edit: Mutant["edits"][number]): Mutant {
  const scenario = { file: "test/service/rotation_holders_test.ts", title };
  return { name: `certificates: ${name}`, edits: [edit], scenario };
}

export const certificateMutants: readonly Mutant[] = [
  holderMutant("the end of a CA overtakes a new holder", "loses against a holder in flight", {
    file: rotation,
    find: "isPastDeadline ? [] :",
    replace: "true ? [] :",
  }),
  holderMutant("the end of a CA leaves programs no time to reconnect", "a few seconds after the last machine", {
    file: rotation,
    find: "? releaseDelayMs : 0",
    replace: "? 0 : 0",
  }),
  holderMutant("the first machine that renews releases a shared key", "a few seconds after the last machine", {
    file: holders,
    find: "(machine) => machine.ca === ca",
    replace: "() => certificate.ca === ca",
  }),
  holderMutant("a rotation does not wait for a connection file", "that no machine has presented", {
    file: holders,
    find: "if (host !== undefined) return",
    replace: "if (host !== undefined || !machines) return",
  }),
  holderMutant("a plain request ends an overlap that a client needs", "an overlap is a deadline", {
    file: rotation,
    find: "current.endsAt === null || passwordUsers.length > 0 || holdersOfOldCa(context).length > 0",
    replace: "current.endsAt === null || passwordUsers.length > 0",
  }),
  wholeMutant(
    "edge: certificates: an old disk is a peer of a node that missed the end",
    acceptsOldPeers,
    confirmsEarly,
  ),
  wholeMutant("edge: certificates: a cut-off node serves the open etcd streams of an ended CA", {
    file: "src/protocols/etcd/calls/interceptors.ts",
    find: "if (confirmation === null) return",
    replace: `const isRemoved = call.context.service.access.trust?.checkRemoval(call.context.user.credentials);
      confirmation?.catch(() => undefined);
      if (confirmation === null || !isRemoved) return`,
  }),
  wholeMutant("edge: certificates: a removed node keeps its open connections", {
    file: policy,
    find: "return member !== null && this.isRemoved(member);",
    replace: "return false;",
  }),
  wholeMutant("certificates: a node that missed the end serves the clients of the old CA", {
    file: trust,
    find: '(this.statusOf(certificate) !== "current" || this.isRemoved(certificate))',
    replace: "this.isRemoved(certificate)",
  }),
  wholeMutant("certificates: a node confirms before it rejects old peers", confirmsEarly),
  wholeMutant("certificates: the connections of old peers stay open until the end", {
    file: maintenance,
    find: "(isNode ? memberCas : cas)",
    replace: "cas",
  }),
  wholeMutant("certificates: a node forwards requests to an old disk", {
    file: "src/server/secure_node.ts",
    find: "if (ca === undefined) return material;",
    replace: "return material;",
  }),
  wholeMutant("certificates: a rotation leaves out a node without --force", {
    file: adoption,
    find: "rotation?.isForced !== true ||",
    replace: "rotation === null ||",
  }),
  wholeMutant("certificates: a rotation does not wait for learners", {
    file: adoption,
    find: "memberIds(node.status(groupZero).members)",
    replace: "node.status(groupZero).members.voters",
  }),
  wholeMutant("certificates: the overlap is ignored", {
    file: rotation,
    find: "platform.wallTime() + overlapMs",
    replace: "platform.wallTime()",
  }),
  wholeMutant("certificates: access tokens outlast their CA", {
    file: "src/service/join/guarded_rotation.ts",
    find: "return await endAccessTokens(call, [",
    replace: "return await changeRecords(call, [",
  }),
  wholeMutant("certificates: join tokens outlast their CA", {
    file: "src/service/join/join_records.ts",
    find: "...records.list(tokenRecordPrefix), ",
    replace: "",
  }),
  wholeMutant("certificates: the status omits a removed node that has the key", {
    file: rotation,
    find: "[...removed, ",
    replace: "[",
  }),
  wholeMutant("certificates: a node keeps its key through a rotation", {
    file: directory,
    find: "isUsable ? existingKey : cryptography",
    replace: "existingKey ?? cryptography",
  }),
  wholeMutant("certificates: a node presents no cross certificate", {
    file: directory,
    find: '? cross : ""',
    replace: '? "" : ""',
  }),
  wholeMutant("certificates: a node of a restored backup is a peer", {
    file: policy,
    find: "if (clusterId !== this.clusterId)",
    replace: "if (false)",
  }),
  wholeMutant("certificates: the status omits a left-out node that has the key", {
    file: rotation,
    find: "missedBy: waiting, exposedBy }",
    replace: "missedBy: waiting }",
  }),
  wholeMutant("certificates: a removed node keeps its running watch", {
    file: "src/service/access/access.ts",
    find: "if (removal !== null) return removal;",
    replace: "",
  }),
  wholeMutant("certificates: a watch of another space outlasts its CA", {
    file: "src/service/access/startup_gate.ts",
    find: "return access.trust?.mayHaveEnded(credentials) === true ||",
    replace: "return",
  }),
  wholeMutant("certificates: a follower that missed a revocation forwards without naming the certificate", {
    file: "src/service/access/forwarded_certificates.ts",
    find: "return ids.length === 0 ? token",
    replace: "return ids.length >= 0 ? token",
  }),
  wholeMutant("certificates: a revocation keeps the policy revision", {
    file: "src/service/access/certificate_records.ts",
    find: "writeRules(writer, []);",
    replace: "writeRecordChanges(writer, []);",
  }),
  {
    name: "certificates: without users, a new leader has not applied a revocation",
    edits: [
      {
        file: "src/service/routing/router.ts",
        find: "return freshness.hasAppliedEarlierTerms();",
        replace: "return true;",
      },
    ],
    scenario: { file: "test/service/revocation_freshness_test.ts", title: "a new leader that has not applied" },
  },
  wholeMutant("certificates: a host keeps the key of its revoked certificate", {
    file: directory,
    find: "const key = isUsable ? existingKey",
    replace: 'const key = isRevoked ? (existingKey ?? "") : isUsable ? existingKey',
  }),
];
