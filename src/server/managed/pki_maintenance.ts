/** The background work of a managed node: it becomes a voter, keeps its certificates and its CA current, and notices its removal. */
import { rootRole } from "../../auth/rules.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import { type ListenAddress, listenAt } from "../../api/listen_address.ts";
import { isMemberName, memberSubject, certificateLifetimeMsDefault } from "../../net/tls/member_certificate.ts";
import { hostSubject } from "../../net/tls/host_subject.ts";
import type { NodeService, Node } from "../../store/groups/mod.ts";
import type { Server } from "../../raft/mod.ts";
import { floorObstacleOf } from "../../service/errors.ts";
import { changeMembers } from "../../service/cluster/members.ts";
import { spacesNamed } from "../../service/cluster/membership_errors.ts";
import { awaitSpaceVoters } from "../../service/spaces/space_voters.ts";
import { changeRecords, newestRecords } from "../../service/cluster/records.ts";
import { isOwnAddress, resolveHost } from "../../service/join/host_lookup.ts";
import {
  inheritedSpaces,
  requireAuthority,
  type Authority,
  caRecord,
  replacedKeyIds,
} from "../../service/join/join_records.ts";
import { finishReplacement } from "../../service/join/replacement.ts";
import { parseAddress, isSameAddress } from "../addresses.ts";
import type { BackgroundTask } from "../background_task.ts";
import { hostCertificateTask, removedHostsTask } from "./host_certificate.ts";
import type { MemberFile, PkiDirectory } from "./pki_directory.ts";
import type { NodeSettings } from "../settings.ts";
import { isWildcard } from "../../lib/addresses/hosts.ts";
import type { OpenConnections } from "../../net/tls/open_connections.ts";
import { splitPem } from "../../net/tls/pem.ts";
import type { WatchedFiles } from "../../net/tls/watched_files.ts";
import type { CaFiles } from "../../service/access/ca_trust.ts";
import { adoptionChanges, isOldCaSuperseded, isAdoptionHeld } from "../../service/join/ca_adoption.ts";
import { finishRotation } from "../../service/join/ca_rotation.ts";
import { storeLostRotation } from "../../service/join/lost_rotation.ts";
import type { Call } from "../../service/call.ts";
import type { ServiceContext } from "../../service/context.ts";
import { rotationLine } from "../../lib/messages/rotation_advice.ts";
import { allowForLostRenewals } from "../../service/access/lost_renewals.ts";

/** The certificates that a node has loaded, and the connections that they have authenticated. */
export interface RunningTls {
  readonly credentials: Pick<WatchedFiles, "current" | "reloadIfChanged">;
  readonly connections: Pick<OpenConnections, "closeUntrusted">;
}

const requestTimeoutMs = 5000;

export class PkiMaintenance {
  caFiles: CaFiles;
  /** Repairs corrupt files, before a change reads them. */
  restoreFiles: (() => Promise<void>) | null = null;
  /** The CAs for nodes that the open connections were last checked against. */
  private enforcedCas: string | undefined;
  /** The revision of the CA's record that {@link followApplied} has last handled. */
  private comparedRevision = 0;
  private announcedEndpoints = "";
  /** How often this process has issued the certificate of root. */
  private rootsIssued = 0;
  /** Changes of the files run one at a time. */
  private writing: Promise<unknown> = Promise.resolve();
  /** The node's address on loopback, if its advertised address may be unreachable from its own host. */
  private localEndpoints: readonly string[] = [];

  constructor(
    private readonly pki: PkiDirectory,
    private readonly member: MemberFile,
    /** The addresses in the member file. They differ from those in `member` until a move reaches the log. */
    private recorded: Server,
    private readonly settings: Pick<NodeSettings, "tlsSan" | "certLifetime" | "managed">,
    private readonly logger: Logger,
  ) {
    this.caFiles = caFilesIn(pki);
    this.enforcedCas = this.caFiles.memberCas?.join("");
  }

  /** Call it when the node serves. Follows the log until `running` ends, and returns the background tasks. */
  start(tls: RunningTls, context: ServiceContext, running: AsyncDisposableStack): readonly BackgroundTask[] {
    // Closes the connections of an ended CA at once. The rotation task repeats a failed attempt, and reports its error.
    running.defer(context.node.onChange(() => void this.followApplied(tls, context).catch(() => undefined)));
    const hostCertificate = hostCertificateTask({
      pki: this.pki,
      issuedCount: () => this.rootsIssued,
      replace: () => this.inTurn(() => this.renewRoot({ isRevoked: true })),
    });
    return [
      this.rotationTask(tls),
      this.joinTask(),
      this.renewalTask(),
      this.removalTask(),
      hostCertificate,
      removedHostsTask(),
    ];
  }

  /** Needs no other node, so it also works for certificates that expired while the whole cluster was down. */
  renewCertificates(): Promise<void> {
    return this.inTurn(() => this.renew());
  }

  /** Makes the files follow the CA in the log. Returns whether a CA has ended. */
  follow(authority: Authority, { isSuperseded = false } = {}): Promise<boolean> {
    const { pki, logger } = this;
    return this.inTurn(async () => {
      const before = pki.trusted();
      if (![null, authority.key].includes(pki.authority()?.key ?? null)) logger.log("info", "new CA adopted");
      pki.adopt(authority);
      if (isSuperseded && authority.previous !== undefined) pki.supersede(authority.previous.cert);
      await this.renew();
      const wanted = [authority.cert, ...(authority.previous === undefined ? [] : [authority.previous.cert])];
      pki.trustOnly(wanted.map((cert) => this.ownCopyOf(cert) ?? cert));
      this.caFiles = caFilesIn(pki);
      return before.some((cert) => !wanted.some((one) => this.isSameCa(one, cert)));
    });
  }

  /** A copy that was signed again for this clock is kept. A copy with a flipped bit fails its own signature. */
  private ownCopyOf(cert: string): string | null {
    const { pki } = this;
    const copy = pki.trusted().find((one) => this.isSameCa(one, cert)) ?? null;
    if (copy === null || copy.trim() === cert.trim() || pki.cryptography.hasSigned(copy, copy)) return copy;
    this.logger.log("warn", "file repaired", { file: pki.path("ca.crt"), reason: "corrupt", from: "the log" });
    return null;
  }

  /** Compares the keys, because a CA may have been signed again. */
  private isSameCa(a: string, b: string): boolean {
    const { keyIdOf } = this.pki.cryptography;
    return keyIdOf(a) === keyIdOf(b);
  }

  private inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = (this.restoreFiles === null ? this.writing : this.writing.then(this.restoreFiles)).then(work);
    this.writing = result.catch(() => undefined);
    return result;
  }

  private async renew(): Promise<void> {
    const { pki, member } = this;
    this.caFiles = caFilesIn(pki);
    await this.repairAuthority();
    const { tlsSan = [], certLifetime = certificateLifetimeMsDefault } = this.settings;
    const { id, replicate, service } = parseAddress(member.self);
    const old = parseAddress(this.recorded);
    const hosts = new Set([replicate.host, service.host, old.replicate.host, old.service.host, ...tlsSan]);
    const subject = memberSubject({ id, clusterId: member.clusterId }, [...hosts]);
    const isRenewal = pki.has("node.crt");
    if ((await pki.renew("node", subject, certLifetime)) && isRenewal) this.logger.log("info", "certificate renewed");
    await this.renewRoot({ isRevoked: false });
  }

  private async renewRoot({ isRevoked }: { readonly isRevoked: boolean }): Promise<void> {
    const { certLifetime = certificateLifetimeMsDefault } = this.settings;
    const { self, clusterId } = this.member;
    if (!(await this.pki.renew("root", hostSubject(rootRole, { id: self.id, clusterId }), certLifetime, { isRevoked })))
      return;
    this.rootsIssued++;
    if (isRevoked) this.logger.log("info", "the revoked certificate of root was replaced");
  }

  /**
   * Format (0.2.0): a stored CA is dated by the clock of its host. Each node signs such a CA again with the same key,
   * which needs no other node and keeps all certificates valid.
   */
  private async repairAuthority(): Promise<void> {
    const { pki, logger } = this;
    const authority = pki.authority();
    let trusted = pki.trusted();
    if (authority !== null && !isValidNow(authority.cert, pki)) {
      const cert = await pki.cryptography.signAuthority(authority, authority.cert);
      trusted = trusted.map((one) => (one === authority.cert ? cert : one));
      const hint = `check the clock; if it is right, replace the CA with ${rotationLine(this.member.clusterId)}`;
      logger.log("warn", "the CA is not valid at this time, so this node has signed it again", { hint });
    }
    pki.trustOnly(trusted);
    this.caFiles = caFilesIn(pki);
  }

  /** Follows the steps of a rotation, and completes it on the leader. */
  private rotationTask(tls: RunningTls): BackgroundTask {
    let followed: number | undefined;
    return {
      failure: "cannot follow the rotation of the CA",
      intervalMs: 250,
      run: async (call) => {
        const { node } = call.context;
        await this.followApplied(tls, call.context);
        const { removed, ready } = node.view(0);
        if (removed || !ready || isAdoptionHeld(node)) return removed;
        const revision = node.records.get(caRecord)?.revision;
        const isAdoptionDue = adoptionChanges(node, isOldCaSuperseded(call.context)).length > 0;
        if (revision !== undefined && (revision !== followed || isAdoptionDue)) followed = await this.adopt(call, tls);
        await allowForLostRenewals(call);
        await finishRotation(call);
        return false;
      },
    };
  }

  /** Follows the newest record of the CA, and then records that. Returns the revision that the files now follow. */
  private async adopt(call: Call, tls: RunningTls): Promise<number | undefined> {
    const { context } = call;
    const records = await newestRecords(call); // a node that replays its log must not return to an old CA
    const newer = this.pki.newerAuthority(requireAuthority(records));
    if (newer !== null) {
      await storeLostRotation(call, records, newer);
      this.logger.log("warn", "the log had lost a rotation of the CA, which this node has stored again");
      return undefined;
    }
    const revision = records.get(caRecord)?.revision;
    const isSuperseded = isOldCaSuperseded(context);
    const changes = adoptionChanges(context.node, isSuperseded);
    await this.switchTo(requireAuthority(records), tls, context, { isSuperseded });
    if (changes.length > 0) await changeRecords(call, changes);
    return revision;
  }

  /** Follows the applied record without asking a leader, if the record is certainly newer than the files. */
  private async followApplied(tls: RunningTls, context: ServiceContext): Promise<void> {
    const { records } = context.node;
    const revision = records.get(caRecord)?.revision;
    if (revision === undefined || revision === this.comparedRevision) return;
    const authority = requireAuthority(records);
    const { ownCa } = this.caFiles;
    const hasOverlapEnded =
      authority.previous === undefined && this.isSameCa(authority.cert, ownCa) && this.pki.trusted().length > 1;
    const { cryptography } = this.pki;
    const isNewer = hasOverlapEnded || replacedKeyIds(authority, cryptography).includes(cryptography.keyIdOf(ownCa));
    if (isNewer && !context.node.view(0).removed) await this.switchTo(authority, tls, context);
    this.comparedRevision = revision;
  }

  private async switchTo(
    authority: Authority,
    tls: RunningTls,
    { router }: ServiceContext,
    { isSuperseded = false } = {},
  ): Promise<void> {
    const hasEnded = await this.follow(authority, { isSuperseded });
    tls.credentials.reloadIfChanged();
    const memberCas = this.caFiles.memberCas?.join("");
    const enforced = this.enforcedCas;
    this.enforcedCas = memberCas;
    const isRestricted = memberCas !== undefined && memberCas !== enforced;
    if (isRestricted || hasEnded) this.closeUntrusted(tls);
    // A reconnection interrupts forwarded requests, so it happens once in a rotation.
    if (isRestricted || (hasEnded && enforced === undefined)) router.reconnect();
    if (hasEnded) this.logger.log("info", "the old CA has ended");
  }

  /** Keeps a connection only if a trusted CA has signed its certificate directly. For a node, that CA must be valid for nodes. */
  private closeUntrusted({ credentials, connections }: RunningTls): void {
    const { cryptography } = this.pki;
    const cas = splitPem(credentials.current().ca);
    const memberCas = this.caFiles.memberCas ?? cas;
    connections.closeUntrusted((cert) => {
      const isNode = isMemberName(cryptography.detailsOf(cert, "a connection").name);
      return (isNode ? memberCas : cas).some((ca) => cryptography.hasSigned(ca, cert));
    });
  }

  /** Records the node's addresses once its log has them, so that a mistyped address does not outlast the process. */
  recordMove(node: Node): void {
    const { self } = this.member;
    const logged = node.inspect(0).membership.servers.find(({ id }) => id === self.id);
    if (isSameAddress(this.recorded, self) || !isSameAddress(logged, self)) return;
    this.pki.writeMember({ ...this.member, wantsPromotion: this.pki.readMember()?.wantsPromotion ?? false });
    this.recorded = self;
  }

  /** Reports how the administrator on this host reaches the cluster, if that has changed. */
  announceAdministrator(node: NodeService, isNewCluster = false): void {
    const { pki, member } = this;
    const advertised = [member.self, ...node.servers].map(({ service }) => service);
    const endpoints = [...new Set([...this.localEndpoints, ...advertised])].map((address) => `https://${address}`);
    if (endpoints.join() === this.announcedEndpoints || !pki.has("root.crt")) return;
    this.announcedEndpoints = endpoints.join();
    const files = pki.pathsOf("root");
    this.settings.managed?.onAdministrator({ cluster: member.cluster, isNewCluster, endpoints, ...files });
  }

  /** Keeps commands on this host working behind NAT, and while the advertised name does not resolve. */
  localAccessTask(listen: ListenAddress | undefined): BackgroundTask {
    const { service } = parseAddress(this.member.self);
    const { host, port } = listenAt(service, listen);
    return {
      failure: "cannot update the administrator context",
      intervalMs: 1000,
      run: async ({ context: { node } }) => {
        if (!isWildcard(host) || (await resolveHost(service.host))?.some(isOwnAddress)) return true;
        this.localEndpoints = [`localhost:${port}`];
        this.announceAdministrator(node);
        return true;
      },
    };
  }

  /** Members accept no messages from a removed node, so a node that missed its removal must ask them. */
  private removalTask(): BackgroundTask {
    return {
      failure: "cannot check whether this node is still a member",
      intervalMs: 2000,
      run: async ({ context: { node, router } }) => {
        const { leader, removed } = node.view(0);
        if (removed || leader !== null) return removed;
        const isRejectedBy = async (peer: Server): Promise<boolean> =>
          (await router.http.statusOf(peer, { timeoutMs: requestTimeoutMs })).error?.reason === "certificate_revoked";
        const peers = node.servers.filter(({ id }) => id !== node.id);
        if (!(await Promise.all(peers.map(isRejectedBy))).includes(true)) return false;
        const hint = "to add this host again, stop the node and join with an empty data directory";
        this.logger.log("error", "this node was removed from the cluster", { hint });
        this.settings.managed?.onRemoved?.();
        return true;
      },
    };
  }

  private renewalTask(): BackgroundTask {
    return {
      failure: "cannot renew the certificates",
      intervalMs: Math.min(60_000, (this.settings.certLifetime ?? Infinity) / 10),
      run: async ({ context: { node } }) => {
        if (node.view(0).removed) return true;
        await this.renewCertificates();
        return false;
      },
    };
  }

  /** Completes a join. Each step can be repeated, so the node may be restarted at any point. */
  private joinTask(): BackgroundTask {
    const { pki, member } = this;
    const { id, replicate, service } = member.self;
    return {
      failure: "this node has not finished joining",
      intervalMs: 200,
      run: async (call) => {
        const { node } = call.context;
        if (node.view(0).removed || member.seeds.length === 0) return true;
        if (!node.view(0).ready && node.status(0).members.voters.includes(id)) return false; // an ordinary outage
        if (floorObstacleOf(node) !== null) return false; // the task for the floor level reports the cause
        if (!node.view(0).ready) throw new ProaError("NO_LEADER", `no leader has reached this node at ${replicate}`);
        const records = await newestRecords(call);
        if (!pki.has("root.crt")) return false; // the CA key has not arrived yet
        this.announceAdministrator(node);
        if (member.wantsPromotion && node.status(0).members.learners.includes(id)) {
          await changeMembers(call, { request: { kind: "promote", id }, plan: false });
        }
        // A learner of the cluster can be a voter of a space.
        if (inheritedSpaces(records, service) !== null) await finishReplacement(call, service);
        if (!member.wantsPromotion) return true;
        pki.writeMember({ ...member, self: this.recorded, wantsPromotion: false });
        // The promotion may have timed out while it waited for the spaces.
        const lagging = await awaitSpaceVoters(call, ({ voters }) => voters?.includes(id) ?? true);
        if (lagging.length === 0) this.logger.log("info", `node ${id} has caught up and is a voter`);
        else
          this.logger.log("warn", `node ${id} is a voter, but not yet in ${spacesNamed(lagging)}`, {
            hint: "stop no other voter, and run proa doctor",
          });
        return true;
      },
    };
  }
}

function isValidNow(ca: string, pki: PkiDirectory): boolean {
  const { from, until } = pki.cryptography.detailsOf(ca, pki.path("ca.crt"));
  const now = pki.ports.wallTime();
  return from.getTime() <= now && now <= until.getTime();
}

/** A joining node has no CA key yet, and trusts one CA. */
function caFilesIn(pki: PkiDirectory): CaFiles {
  return { ownCa: pki.authority()?.cert ?? pki.trusted()[0] ?? "", memberCas: pki.memberCas() };
}
