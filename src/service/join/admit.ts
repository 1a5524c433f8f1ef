/** The cluster's side of joining with a token: offers the CA certificate, then assigns an id and signs the host's key. */
import { type JoinToken, parseJoinToken, proofOf } from "../../auth/join_token.ts";
import { invalidRequest, ProaError } from "../../lib/errors.ts";
import { isLoopbackName } from "../../lib/addresses/hosts.ts";
import { certificateLifetimeMsDefault, memberSubject, validFor } from "../../net/tls/member_certificate.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import { ownCaller } from "../access/access.ts";
import { auditChange } from "../access/audit.ts";
import type { Call } from "../call.ts";
import { changeMembers } from "../cluster/members.ts";
import { newestRecords } from "../cluster/records.ts";
import type { ServiceContext } from "../context.ts";
import { groupZero } from "../group.ts";
import { requireLeader } from "../operation.ts";
import { isOwnAddress } from "./host_lookup.ts";
import { requestedKey } from "./cryptography.ts";
import { replacementRecordPrefix, requireAuthority, tokensIn } from "./join_records.ts";
import { removeFormerMember } from "./replacement.ts";
import { checkToken } from "./tokens.ts";
import type { Json } from "../../api/types.ts";
import { formatHostPort } from "../../api/server_list.ts";

const action = "join the cluster";
/** The nodes that are admitting a host. Joins run one at a time, so that two hosts never get the same id. */
const admitting = new WeakSet<NodeService>();

/** Returns the CA certificate and the leader's address. Needs no authentication. */
export async function offerJoin(call: Call, tokenId: string): Promise<Json<"joinOffer">> {
  const records = await newestRecords(call).catch((error: unknown) => {
    throw error instanceof ProaError && ["NO_LEADER", "NO_QUORUM"].includes(error.code) ? noLeader() : error;
  });
  const { cert: ca } = requireAuthority(records);
  const { cluster_id: clusterId, servers, leader } = call.context.node.status(groupZero);
  const token = tokensIn(records, clusterId).find(({ id }) => id === tokenId);
  const address = servers.find(({ id }) => id === leader)?.service;
  if (address === undefined) throw noLeader();
  return {
    ca,
    proof: token === undefined ? null : proofOf(token, ca),
    leader: address,
    time_ms: call.context.platform.wallTime(),
  };
}

/**
 * Adds the host as a learner, on the leader. A repeated request is safe: it replaces the learner of the earlier
 * request, which never started.
 */
export async function admitHost(call: Call, request: Json<"joinRequest">): Promise<Json<"joinGrant">> {
  const { node, access } = call.context;
  const token = parseJoinToken(request.token);
  await checkToken(call, token);
  requireLeader(call);
  checkRequest(call.context, request);
  if (admitting.has(node)) throw new ProaError("MEMBERSHIP_BUSY", `Cannot ${action} yet: another host is joining`);
  admitting.add(node);
  try {
    const grant = await addLearner(call, request, token);
    auditChange(access.audit, call.caller, {
      event: "join",
      token_id: token.id,
      id: grant.id,
      replaces: grant.replaces,
    });
    return grant;
  } finally {
    admitting.delete(node);
  }
}

/** The joining host logs only the message while it waits, so the remedy is part of it. */
function noLeader(): ProaError {
  const remedy = "If a majority of the voters is permanently lost, run proa node recover on a survivor";
  return new ProaError("NO_LEADER", `Cannot ${action} yet: it has no leader. ${remedy}`);
}

function checkRequest({ node, platform }: ServiceContext, request: Json<"joinRequest">): void {
  const { kind, key } = node.status(groupZero).transport;
  if (request.transport !== kind) throw invalidRequest(action, `it uses ${kind}`, `add --transport ${kind}`);
  if (request.cluster_key !== key)
    throw invalidRequest(action, "the cluster keys differ", "use the same --cluster-key-file on all nodes, or none");
  if (request.replicate.port === request.service.port) throw invalidRequest(action, "the two ports must differ");
  requestedKey(platform.cryptography, action, request.public_key);
}

/** The join token is the credential. The joining host is no user, so the leader changes the members in its own name. */
async function addLearner(call: Call, request: Json<"joinRequest">, token: JoinToken): Promise<Json<"joinGrant">> {
  const { node, platform } = call.context;
  const own = { ...call, caller: ownCaller };
  const peerHost = request.replicate.host ?? (await hostOfCaller(call, request.hostname));
  const serviceHost = request.service.host ?? peerHost;
  for (const host of new Set([peerHost, serviceHost])) await checkAdvertised(call, host);
  const addresses = {
    replicate: formatHostPort({ ...request.replicate, host: peerHost }).toLowerCase(),
    service: formatHostPort({ ...request.service, host: serviceHost }).toLowerCase(),
  };
  await checkToken(call, token); // it may have been revoked during the name lookups
  const replacement = await removeFormerMember(own, addresses);

  const { cluster, cluster_id: clusterId, members } = node.status(groupZero);
  const id = 1 + Math.max(...members.voters, ...members.outgoing, ...members.learners, ...members.retired);
  const { cryptography } = platform;
  const authority = requireAuthority(node.records);
  const leaf = await cryptography.signPublicKey(authority, cryptography.publicKeyOf(request.public_key), {
    kind: "node",
    subject: memberSubject({ id, clusterId }, [peerHost, serviceHost]),
    validity: validFor(certificateLifetimeMsDefault, new Date(platform.wallTime())),
  });
  const certificate = leaf + (authority.previous?.crossCert ?? "");
  const server = { id, ...addresses };
  await changeMembers(own, { request: { kind: "add", server }, plan: false });
  const servers = [...node.servers.filter((other) => other.id !== id), server];
  return { id, cluster, cluster_id: clusterId, servers, certificate, ...replacement };
}

/** Runs before any change: the leader must be able to connect to it. */
async function checkAdvertised(call: Call, host: string): Promise<void> {
  if (isLoopbackName(host.toLowerCase()) && !isOwnAddress(sourceOf(call)))
    throw invalidRequest(
      `join as ${host}`,
      "other hosts cannot reach a loopback address",
      "correct or omit --advertise",
    );
  if ((await call.context.platform.resolveHost(host))?.length !== 0) return;
  const reason = `the leader cannot resolve ${host}. Check DNS and --advertise`;
  throw new ProaError("MEMBERSHIP_REFUSED", `Cannot ${action} yet: ${reason}`);
}

/**
 * The host to advertise for a caller without `--advertise`: the first of the members' hosts and its own host name that
 * resolves to its source address, or else that address. Members come first, so that a wiped host finds its former
 * member.
 */
async function hostOfCaller(call: Call, hostname: string): Promise<string> {
  const { node } = call.context;
  const source = sourceOf(call);
  const replaced = node.records
    .list(replacementRecordPrefix)
    .map(({ name }) => name.slice(replacementRecordPrefix.length));
  const known = [...node.servers.map(({ service }) => service), ...replaced];
  const names = [
    ...known.map((address) => address.replace(/^\[|\]?:\d+$/g, "")),
    ...(/^[\w.-]+$/.test(hostname) ? [hostname] : []),
  ];
  const found = await Promise.all(names.map(call.context.platform.resolveHost));
  return names.find((_, index) => found[index]?.includes(source)) ?? source;
}

function sourceOf({ caller }: Call): string {
  return caller.from.replace(/^::ffff:/, "");
}
