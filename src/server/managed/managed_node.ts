/** The steps that a cluster with its own CA adds to the startup sequence: enrolling, certificates and `--init`. */
import { CertificatePolicy } from "./certificate_policy.ts";
import { joinCheckTask } from "./join_check.ts";
import { corruptPkiError, corruptPkiFiles, replaceCorruptPki } from "./corrupt_pki.ts";
import { type MemberFile, PkiDirectory, type PkiFile, managedMember, isManaged } from "./pki_directory.ts";
import { PkiMaintenance } from "./pki_maintenance.ts";
import type { Node } from "../../store/groups/mod.ts";
import { fingerprintOf, type JoinToken } from "../../auth/join_token.ts";
import type { NodeEnvironment, NodeSettings, ManagedOptions } from "../settings.ts";
import {
  hasIdentity,
  checkNewDirectory,
  wrapDirectoryErrors,
  wrapFileErrors,
  createDirectory,
  lockDirectory,
  readIdentity,
  whileHolding,
} from "../../storage/mod.ts";
import { selfOf, parseAddress, listenAddresses, isSameAddress } from "../addresses.ts";
import { proa, ProaError, unlessFailed } from "../../lib/errors.ts";
import { assert } from "../../lib/assert.ts";
import { authorityIn, initializedRecord, requireAuthority } from "../../service/join/join_records.ts";
import type { BackgroundTask } from "../background_task.ts";
import { waitUntilLeading, initializeCluster } from "./initialize.ts";
import { membersOf } from "../../raft/mod.ts";
import { addressesOf } from "../../api/server_list.ts";
import type { NodeSecurity } from "../secure_node.ts";
import { type NodeParts, type PlannedStart, StartAgain } from "../startup.ts";
import type { ServiceContext } from "../../service/context.ts";
import { isSameFile } from "../../lib/files/same_file.ts";
import type { Logger } from "../../lib/logger.ts";
import { readCommitted, storedAuthority } from "../checks/store_rules.ts";
import { rotationLine } from "../../lib/messages/rotation_advice.ts";
import { forCluster } from "../../lib/messages/connected_command.ts";

export class ManagedNode {
  certificatePolicy: CertificatePolicy | undefined;
  /** Null unless the directory belongs to a managed node. */
  private state: { readonly member: MemberFile; readonly maintenance: PkiMaintenance } | null = null;
  private node: Node | null = null;
  /** Set if this start has initialized the cluster. */
  private token: JoinToken | null = null;
  /** While there are any, the start only reads the CA from the node's data, and then begins again. */
  private corruptFiles: readonly PkiFile[] = [];

  constructor(private readonly environment: NodeEnvironment) {}

  /** Enrolls a new host. The id, the cluster and the certificates of a managed node come from its directory. */
  async provision(given: NodeSettings): Promise<NodeSettings> {
    const { environment } = this;
    const { data, managed } = given;
    const pki = new PkiDirectory(data);
    if (pki.has("member.json")) (await import("../checks/pki_files.ts")).checkPkiAccess({ directory: data });
    this.corruptFiles = hasIdentity(data) ? corruptPkiFiles(pki) : [];
    if (this.corruptFiles.length > 0) return given;
    const isNew = (): boolean => !hasIdentity(data) && managedMember(data) === null;
    const isRequested = managed?.init === true || (isNew() && isManaged(given));
    if (isRequested || managedMember(data) !== null) rejectConflicts(given, pki);
    if (managed !== undefined && isRequested && isNew()) {
      checkNewDirectory(data);
      pki.rejectForeignFiles();
      const enrollment = await (await import("./enroll.ts")).enroll(given, managed, environment.logger);
      await whileLocked(data, environment, () => {
        if (isNew()) pki.create(...enrollment);
      });
    }
    const stored = managedMember(data);
    if (stored === null) return given;
    if (!hasIdentity(data)) (await import("../checks/pki_files.ts")).checkPkiFiles({ directory: data });
    const settings = memberSettings(stored, given, pki);
    const member = { ...stored, self: addressesOf(selfOf({ servers: [] }, settings)) };
    if (managed?.init === false) rejectForeignToken(pki, managed);
    const maintenance = new PkiMaintenance(pki, member, stored.self, settings, environment.logger);
    this.state = { member, maintenance };
    this.certificatePolicy = new CertificatePolicy(
      member.clusterId,
      () => {
        assert(this.node !== null, "a certificate was checked before the node existed");
        return this.node;
      },
      () => maintenance.caFiles,
      pki.cryptography,
    );
    return settings;
  }

  get isManaged(): boolean {
    return this.state !== null;
  }

  /** Whether the node has its certificates from the cluster, or {@link beforeListening} will create them. */
  hasOwnCa({ managed, tls, insecure }: NodeSettings, { log }: PlannedStart): boolean {
    if (this.state !== null || managed?.init === true) return true;
    if (log === null || tls !== null || insecure === true) return false;
    return readCommitted(log, ({ records }) => authorityIn(records) !== null) === true;
  }

  /** Runs `restore` before each later change of the certificates. */
  restoreFilesWith(restore: () => Promise<void>): void {
    if (this.state !== null) this.state.maintenance.restoreFiles = restore;
  }

  /** Throws if the flags or the certificates do not suit the data. Changes nothing but corrupt files in `pki`. */
  async check(settings: NodeSettings, planned: PlannedStart): Promise<void> {
    if (this.corruptFiles.length > 0) this.replaceCorruptFiles(settings, planned);
    const { id, data, managed, tls, insecure } = settings;
    const { log, membership } = planned;
    const isAlone = membersOf(membership).join() === String(id);
    if (this.state !== null) {
      (await import("../checks/pki_files.ts")).checkPki({ directory: data });
      if ((log?.bounds(0).last ?? 0) === 0) rejectEarlyMove(this.state.member);
      if (managed?.newCa === true && !isAlone) throw newCaError(this.state.member);
      return;
    }
    if (log === null || managed === undefined) return;
    const lacksCa = (): boolean => readCommitted(log, ({ records }) => authorityIn(records) === null) === true;
    if (managed.init && !isAlone && lacksCa()) throw severalMembersError();
    if (managed.init) new PkiDirectory(data).rejectForeignFiles();
    else if (managed.token && (tls !== null || insecure === true || lacksCa())) throw foreignDataError(data);
  }

  private replaceCorruptFiles({ data, cluster }: NodeSettings, { log, self }: PlannedStart): never {
    const pki = new PkiDirectory(data);
    const clusterId = readIdentity(data)?.clusterId;
    const authority = log === null ? null : storedAuthority(log, pki);
    if (authority === null || clusterId === undefined) throw corruptPkiError(pki, this.corruptFiles);
    const member = { cluster, clusterId, self: addressesOf(self), seeds: [], wantsPromotion: false };
    wrapFileErrors(`repair ${data}`, () => replaceCorruptPki(pki, authority, member));
    const remaining = corruptPkiFiles(pki);
    if (remaining.length > 0) throw corruptPkiError(pki, remaining);
    for (const name of this.corruptFiles)
      this.environment.logger.log("warn", "file repaired", {
        file: pki.path(name),
        reason: "corrupt",
        from: "the log",
      });
    throw new StartAgain();
  }

  /** Requires the lock of the data directory. */
  async renewCertificates(data: string): Promise<void> {
    if (this.state === null) return;
    const pki = new PkiDirectory(data);
    try {
      await this.state.maintenance.renewCertificates();
      const member = pki.readMember();
      if (member !== null) pki.writeMember(member); // Format (0.5.0): member.json has no checksum yet
    } catch (error) {
      // On a full disk the present certificate may still be valid. The renewal task tries again.
      const isDiskFull = error instanceof ProaError && error.code === "DISK_FAILED";
      if (!isDiskFull || !pki.has("node.crt")) throw error;
    }
  }

  async beforeListening(
    node: Node,
    settings: NodeSettings,
    secure: NodeSecurity | null,
    isAlone: () => boolean,
  ): Promise<void> {
    const { data, managed, tls, insecure } = settings;
    this.node = node;
    if (this.state !== null) {
      if (managed?.newCa === true && !isAlone()) throw newCaError(this.state.member);
      if (!isAlone()) return;
      this.token = await initializeIfNeeded(node, new PkiDirectory(data), managed);
      if (this.token === null) return;
      await this.state.maintenance.follow(requireAuthority(node.records));
      secure?.tls.credentials.reloadIfChanged();
      return;
    }
    const isRestored = authorityIn(node.records) !== null && tls === null && insecure !== true;
    if (managed?.init === true || isRestored) await createPki(node, settings, isAlone, this.environment.logger);
    if (managed?.token) throw foreignDataError(data);
  }

  /** Returns the background tasks of the node. */
  onServing(
    node: Node,
    settings: NodeSettings,
    { secure, running }: Pick<NodeParts, "secure" | "running">,
    context: ServiceContext,
  ): readonly BackgroundTask[] {
    if (this.state === null || secure === null) return [];
    const { member, maintenance } = this.state;
    const { managed, listenService } = settings;
    maintenance.recordMove(node);
    running.defer(node.onChange(() => maintenance.recordMove(node)));
    maintenance.announceAdministrator(node, this.token !== null);
    running.defer(node.onChange(() => maintenance.announceAdministrator(node)));
    if (this.token !== null) managed?.onInitialized(this.token, member.self.service);
    return [
      ...maintenance.start(secure.tls, context, running),
      joinCheckTask(settings, secure.service.security, this.environment.logger),
      maintenance.localAccessTask(listenService),
    ];
  }
}

/** Sets up a CA for a node that already has data: the CA stored in that data, as after a restore, or a new one. */
async function createPki(node: Node, settings: NodeSettings, isAlone: () => boolean, logger: Logger): Promise<never> {
  if (isAlone()) await waitUntilLeading(node);
  const stored = authorityIn(node.records);
  if (stored === null && !isAlone()) throw severalMembersError();
  const { cluster, cluster_id: clusterId } = node.status(0);
  const { cert, key } = stored ?? (await (await import("../../net/tls/issue.ts")).newAuthority(cluster));
  const member = { cluster, clusterId, self: addressesOf(selfOf(node, settings)), seeds: [], wantsPromotion: false };
  new PkiDirectory(settings.data).create(member, { "ca.crt": cert, "ca.key": key });
  if (stored !== null && settings.managed?.newCa !== true) {
    const hint = `after a restore, run ${rotationLine(clusterId)} if a later rotation had ended this CA, because its certificates work again`;
    logger.log("warn", "this node lacks its files in pki, and creates them from the CA in its data", {
      fingerprint: fingerprintOf(cert),
      hint,
    });
  }
  throw new StartAgain();
}

function foreignDataError(data: string): ProaError {
  const hint = "join with an empty --data directory";
  return new ProaError("DATA_FOREIGN", `Cannot join with a token: ${data} holds the data of another cluster`, {
    hint,
  });
}

function newCaError({ clusterId }: MemberFile): ProaError {
  return new ProaError("USAGE", "Cannot use --new-ca: the cluster has more than one member", {
    hint: `start the nodes without it, and run ${rotationLine(clusterId)}`,
  });
}

function severalMembersError(): ProaError {
  return new ProaError("USAGE", "Cannot create a CA: the cluster has more than one member", {
    hint: "restore a backup to one node and use --init there, or configure TLS by hand: see proa help cert",
  });
}

function memberSettings(
  { cluster, clusterId, self, seeds }: MemberFile,
  given: NodeSettings,
  pki: PkiDirectory,
): NodeSettings {
  const { id } = self;
  const hasStarted = hasIdentity(given.data);
  const listed = hasStarted ? given.servers : [];
  const advertise = given.advertise ?? listed.find((server) => server.id === id) ?? parseAddress(self);

  return {
    ...given,
    ...(!hasStarted && { id, cluster }),
    ...listenAddresses({ ...given, advertise }),
    clusterId,
    advertise,
    servers: hasStarted || seeds.length > 0 ? listed : [{ ...advertise, id }],
    joined: seeds.length === 0 ? null : seeds,
    tls: { ...pki.pathsOf("node"), mode: "required", clientCertificates: given.clientCerts ?? "optional" },
  };
}

function rejectConflicts({ tls, transport, clusterKey }: NodeSettings, pki: PkiDirectory): void {
  if (tls !== null && !isSameFile(tls.cert, pki.path("node.crt"))) {
    throw new ProaError(
      "USAGE",
      "Cannot use --cert: with --init or a join token, the cluster issues the certificates",
      {
        hint: "remove --cert and PROA_CERT; if the data directory remembers a certificate, start once with --reset-settings --insecure",
      },
    );
  }
  if (transport === "udp" && clusterKey === null)
    throw new ProaError("USAGE", "--transport udp requires --cluster-key-file here, because TLS does not protect UDP");
}

/** Also completes an `--init` that was interrupted after the CA was written to disk. */
async function initializeIfNeeded(
  node: Node,
  pki: PkiDirectory,
  options: ManagedOptions | undefined,
): Promise<JoinToken | null> {
  await waitUntilLeading(node);
  const stored = authorityIn(node.records);
  const isRestored = node.records.get(initializedRecord)?.value !== node.clusterId;
  const isReplaced = stored !== null && options?.newCa === true;
  if (stored !== null && !isReplaced && !(options?.init === true && isRestored)) return null;
  const authority = isReplaced
    ? await (await import("../../net/tls/issue.ts")).newAuthority(node.status(0).cluster)
    : stored === null
      ? pki.authority()
      : (pki.newerAuthority(stored) ?? stored);
  assert(authority !== null, "the only member of a cluster has no CA key");
  const token = options?.token?.();
  return initializeCluster(node, authority, token?.caFingerprint === null ? token : null);
}

/** A restart does not need the token. But a token of another cluster shows that the operator expects to join that one. */
function rejectForeignToken(pki: PkiDirectory, options: ManagedOptions): void {
  const pinned = unlessFailed(() => options.token?.().caFingerprint) ?? null;
  if (pinned === null || pki.history().includes(pinned)) return;
  throw new ProaError("DATA_FOREIGN", `The join token is for a cluster with another CA than ${pki.path("ca.crt")}`, {
    hint: "join with an empty --data directory, or omit the token to restart the existing node",
  });
}

async function whileLocked(
  directory: string,
  { runtime }: NodeEnvironment,
  work: () => void | Promise<void>,
): Promise<void> {
  wrapDirectoryErrors("create", directory, () => createDirectory(directory));
  await whileHolding(lockDirectory({ runtime, directory }), work);
}

/** A node that has received no entries cannot sign the request that would store its new address. */
function rejectEarlyMove({ self, seeds, clusterId }: MemberFile): void {
  const known = seeds.find(({ id }) => id === self.id);
  if (known === undefined || isSameAddress(known, self)) return;
  const reason = `node ${self.id} has not finished joining at ${known.replicate}`;
  throw new ProaError("USAGE", `Cannot advertise ${self.replicate}: ${reason}`, {
    hint: [
      "run ",
      forCluster(proa`cluster remove ${self.id}`, clusterId),
      ", then join again with an empty data directory",
    ],
  });
}
