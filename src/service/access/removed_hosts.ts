/**
 * Revokes the certificates of root on removed hosts. `ended_certificates.ts` denies them from the removal on. The
 * revocation also ends their requests in flight, and lasts through a restore, which forgets the removed nodes.
 */
import { ProaError } from "../../lib/errors.ts";
import { hostName } from "../../net/tls/host_subject.ts";
import type { NodeId } from "../../raft/mod.ts";
import { readResult } from "../../wire/mod.ts";
import { type Call, inDefaultSpace, submit } from "../call.ts";
import { groupZero } from "../group.ts";
import { authorityIn } from "../join/join_records.ts";
import { ownCaller } from "./access.ts";
import { subjectsOf } from "./certificate_subject.ts";
import { endTest, issuedIn, knownIn, revocationCommands, type StoredCertificate } from "./certificate_records.ts";
import { revokeCertificate } from "./certificates.ts";

/** Call it on the leader once a removal is committed. The removal stands if this fails, and the next leader completes it. */
export async function endRemovedHosts(call: Call): Promise<void> {
  const { node } = call.context;
  if (authorityIn(node.records) === null || node.view(groupZero).removed) return;
  const own = { ...inDefaultSpace(call), caller: ownCaller, check: undefined };
  try {
    // The new revision of the policy makes every node authorize again, even if no certificate of the host is listed.
    await submit(own, { kind: "write", consistency: "linearizable", ...revocationCommands([]) }, readResult);
    await revokeRemovedHosts(own);
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
  }
}

/** Whether the client uses the certificate of root on the host of one of these nodes. */
export function isOfHostIn({ caller, context: { node } }: Call, ids: readonly NodeId[]): boolean {
  const { clusterId } = node;
  const hosts = ids.map((id) => hostName({ id, clusterId }));
  const keyIds = knownIn(node.records).flatMap(({ host }) =>
    host?.clusterId === clusterId && ids.includes(host.node) ? host.keyId : [],
  );
  return subjectsOf(caller.credentials).some(({ host, keyId }) => hosts.includes(host) || keyIds.includes(keyId));
}

/** Revokes the listed certificates of the hosts whose removal this node has applied. */
export async function revokeRemovedHosts(call: Call): Promise<void> {
  for (let next = nextToRevoke(call); next !== undefined; next = nextToRevoke(call))
    await revokeCertificate(call, { serial: `0x${next.serial}` });
}

function nextToRevoke({ context: { node, platform } }: Call): StoredCertificate | undefined {
  const { members } = node.status(groupZero);
  if (members.retired.length === 0) return undefined;
  const hasEnded = endTest(node.records, platform.cryptography, platform.wallTime());
  return issuedIn(node.records).find(
    (one) => one.host?.clusterId === node.clusterId && members.retired.includes(one.host.node) && !hasEnded(one),
  );
}
