/** Starts a node as a managed node if its flags or its data directory call for that, and as configured otherwise. */
import { fingerprintOf, type JoinToken } from "../../auth/join_token.ts";
import { assert } from "../../lib/assert.ts";
import type { Disposals } from "../../lib/disposals.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Node } from "../../store/groups/mod.ts";
import { authorityIn, initializedRecord } from "../../service/join/join_records.ts";
import {
  checkNewDirectory,
  createDirectory,
  wrapFileErrors,
  hasIdentity,
  lockDirectory,
  readIdentity,
} from "../../storage/mod.ts";
import { addressesOf, parseAddress, selfOf } from "../addresses.ts";
import { startTask } from "../background_task.ts";
import type { NodeSettings, NodeEnvironment } from "../settings.ts";
import { startNode } from "../start_node.ts";
import { CertificatePolicy } from "./certificate_policy.ts";
import { initializeCluster, waitUntilLeading } from "./initialize.ts";
import { listenAddresses, type ManagedOptions } from "./options.ts";
import { type Member, newAuthority, PkiDirectory } from "./pki_directory.ts";
import { PkiMaintenance } from "./pki_maintenance.ts";

/** Aborts a start after new certificates were written, because TLS is set up before the node's data is loaded. */
class RestartRequired extends Error {}

/** The member that a data directory belongs to; null unless it is the directory of a managed node. */
export function managedMember(data: string): Member | null {
  const [member, identity] = [new PkiDirectory(data).readMember(), readIdentity(data)];
  if (member === null || identity === null) return member;
  return member.clusterId === identity.clusterId ? { ...member, self: { ...member.self, id: identity.nodeId } } : null;
}

/** Like {@link startNode}. The id, the cluster name and TLS come from the data directory if the node is managed. */
export async function provisionAndStart(
  settings: NodeSettings,
  options: ManagedOptions,
  environment: NodeEnvironment,
): Promise<Disposals> {
  const { data } = settings;
  const isNew = (): boolean => !hasIdentity(data) && managedMember(data) === null;
  const isRequested = options.init || (isNew() && options.token !== null);
  if (isRequested || managedMember(data) !== null) rejectConflicts(settings);
  if (isRequested && isNew()) {
    checkNewDirectory(data);
    new PkiDirectory(data).rejectForeignFiles();
    const { enroll } = await import("./enroll.ts");
    const enrollment = await enroll(settings, options, environment.logger);
    await whileLocked(data, environment, () => {
      if (isNew()) new PkiDirectory(data).create(...enrollment);
    });
  }
  const member = managedMember(data);
  try {
    return await (member === null
      ? startUnmanaged(settings, options, environment)
      : startMember(member, settings, options, environment));
  } catch (error) {
    if (!(error instanceof RestartRequired)) throw error;
    return provisionAndStart(settings, { ...options, newCa: false }, environment);
  }
}

function startUnmanaged(
  configured: NodeSettings,
  options: ManagedOptions,
  environment: NodeEnvironment,
): Promise<Disposals> {
  const settings = {
    ...configured,
    ...(options.advertise !== null && { advertised: { id: configured.id, ...options.advertise } }),
  };
  const beforeListening = async (node: Node): Promise<void> => {
    rejectAddressChange(node, settings);
    const isRestored = authorityIn(node.records) !== null && (settings.tls ?? null) === null && !options.insecure;
    if (options.init || isRestored) await createPki(node, settings, options);
    if (options.token !== null) {
      throw new ProaError(
        "DATA_FOREIGN",
        `Cannot join with a token: ${settings.data} holds the data of another cluster`,
        {
          hint: "join with an empty --data directory",
        },
      );
    }
    await environment.beforeListening?.(node);
  };
  return startNode(settings, { ...environment, beforeListening });
}

/** Sets up a CA for a node that already has data: the CA stored in that data, as after a restore, or a new one. */
async function createPki(node: Node, settings: NodeSettings, options: ManagedOptions): Promise<never> {
  if (isSoleMember(node)) await waitUntilLeading(node);
  const stored = options.newCa ? null : authorityIn(node.records);
  if (stored === null && !isSoleMember(node)) {
    throw new ProaError("USAGE", "Cannot create a CA: the cluster has more than one member", {
      hint: "restore a backup to one node and use --init there, or configure TLS by hand: see docs/operating/tls.md",
    });
  }
  const { cluster, cluster_id: clusterId } = node.status(0);
  const { cert, key } = stored ?? (await newAuthority(cluster));
  const member = { cluster, clusterId, self: addressesOf(selfOf(node, settings)), seeds: [], wantsPromotion: false };
  new PkiDirectory(settings.data).create(member, { "ca.crt": cert, "ca.key": key });
  throw new RestartRequired();
}

async function startMember(
  stored: Member,
  configured: NodeSettings,
  options: ManagedOptions,
  environment: NodeEnvironment,
): Promise<Disposals> {
  const pki = new PkiDirectory(configured.data);
  const settings = memberSettings(stored, configured, options);
  const member = { ...stored, self: addressesOf(settings.advertised) };
  if (!options.init) rejectForeignToken(pki, options);
  const maintenance = new PkiMaintenance(pki, member, options, environment.logger);
  await whileLocked(configured.data, environment, () => maintenance.renewCertificates()).catch((error: unknown) => {
    // On a full disk the present certificate may still be valid. The renewal task tries again.
    if (!(error instanceof ProaError && error.code === "DISK_FAILED" && pki.has("node.crt"))) throw error;
  });
  let token: JoinToken | null = null;
  return startNode(settings, {
    ...environment,
    certificatePolicy: (node) => new CertificatePolicy(member.clusterId, node),
    async beforeListening(node) {
      if (member.self.replicate !== stored.self.replicate || member.self.service !== stored.self.service)
        rejectAddressChange(node, settings, stored.self);
      if (options.newCa) await createPki(node, settings, options);
      pki.writeMember(member);
      if (isSoleMember(node)) token = await initializeIfNeeded(node, pki, options);
      maintenance.announceAdministrator(node, token !== null);
      await environment.beforeListening?.(node);
    },
    onServing(node, serving) {
      const { context, running } = serving;
      const localAccess = maintenance.localAccessTask(settings.listen.service);
      for (const task of [maintenance.joinTask(), maintenance.renewalTask(), maintenance.removalTask(), localAccess])
        running.defer(startTask(task, context, environment.logger));
      running.defer(node.onChange(() => maintenance.announceAdministrator(node)));
      if (token !== null) options.onInitialized(token, member.self.service);
      environment.onServing?.(node, serving);
    },
  });
}

function memberSettings(
  { cluster, clusterId, self, seeds }: Member,
  configured: NodeSettings,
  options: ManagedOptions,
): NodeSettings & Required<Pick<NodeSettings, "advertised">> & { readonly listen: ReturnType<typeof listenAddresses> } {
  const { id } = self;
  const pki = new PkiDirectory(configured.data);
  const hasStarted = hasIdentity(configured.data);
  const listed = hasStarted ? configured.servers : [];
  const advertised = { ...(options.advertise ?? listed.find((server) => server.id === id) ?? parseAddress(self)), id };
  const files = { ca: pki.path("ca.crt"), cert: pki.path("node.crt"), key: pki.path("node.key") };
  return {
    ...configured,
    ...(!hasStarted && { id, cluster }),
    clusterId,
    advertised,
    servers: hasStarted || seeds.length > 0 ? listed : [advertised],
    join: seeds.length === 0 ? null : { clusterId, servers: seeds },
    listen: listenAddresses(configured, advertised),
    tls: { ...files, mode: "required", clientCertificates: options.clientCertificates },
  };
}

/** Also completes an `--init` that was interrupted after the CA was written to disk. */
async function initializeIfNeeded(node: Node, pki: PkiDirectory, options: ManagedOptions): Promise<JoinToken | null> {
  await waitUntilLeading(node);
  const stored = authorityIn(node.records);
  const authority = pki.authority() ?? stored;
  assert(authority !== null, "the only member of a cluster has no CA key");
  const isRestored = node.records.get(initializedRecord)?.value !== node.status(0).cluster_id;
  if (stored?.key === authority.key && !(options.init && isRestored)) return null;
  const token = options.token?.();
  return initializeCluster(node, authority, token?.caFingerprint === null ? token : null);
}

function isSoleMember(node: Node): boolean {
  const { voters, outgoing, learners } = node.status(0).members;
  return [...voters, ...outgoing, ...learners].join() === String(node.id);
}

function rejectConflicts({ tls = null, transport }: NodeSettings): void {
  if (tls !== null) {
    throw new ProaError(
      "USAGE",
      "Cannot use --cert: with --init or a join token, the cluster issues the certificates",
      {
        hint: "remove --cert and PROA_CERT; if the data directory remembers a certificate, add --insecure once",
      },
    );
  }
  if (transport.kind === "udp" && transport.clusterKeyFile === null) {
    throw new ProaError("USAGE", "--transport udp requires --cluster-key-file here, because TLS does not protect UDP");
  }
}

/** A restart does not need the token. But a token of another cluster shows that the operator expects to join that one. */
function rejectForeignToken(pki: PkiDirectory, options: ManagedOptions): void {
  let pinned: string | null = null;
  try {
    pinned = options.token?.().caFingerprint ?? null;
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
  }
  const ca = pki.authority()?.cert;
  if (pinned === null || ca === undefined || pinned === fingerprintOf(ca)) return;
  throw new ProaError("DATA_FOREIGN", `The join token is for a cluster with another CA than ${pki.path("ca.crt")}`, {
    hint: "join with an empty --data directory, or omit the token to restart the existing node",
  });
}

/** The other members would not learn a new address from `--advertise`. `joinAddresses` applies until the log arrives. */
function rejectAddressChange(node: Node, { advertised, servers }: NodeSettings, joinAddresses?: Member["self"]): void {
  const known = node.inspect(0).log.memberships.current.servers.find(({ id }) => id === node.id) ?? joinAddresses;
  if (advertised === undefined || known === undefined || isSoleMember(node) || servers.length > 1) return;
  const { replicate, service } = addressesOf(advertised);
  if (replicate === known.replicate && service === known.service) return;
  throw new ProaError(
    "USAGE",
    `Cannot advertise ${replicate}: the cluster knows node ${node.id} as ${known.replicate}`,
    {
      hint: `to move the node, run proa cluster remove ${node.id}, then join again with an empty data directory`,
    },
  );
}

async function whileLocked(
  directory: string,
  { runtime }: NodeEnvironment,
  work: () => void | Promise<void>,
): Promise<void> {
  wrapFileErrors(`create ${directory}`, () => createDirectory(directory));
  const lock = lockDirectory({ runtime, directory });
  try {
    await work();
  } finally {
    lock.release();
  }
}
