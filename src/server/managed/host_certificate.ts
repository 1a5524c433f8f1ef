/** Keeps the certificate of root on this host in the cluster's list, replaces it when it has ended, and ends those of removed hosts. */
import { rootRole } from "../../auth/rules.ts";
import { earliestIssueOf } from "../../net/tls/issue_time.ts";
import { splitPem } from "../../net/tls/pem.ts";
import {
  certificateId,
  issuedIn,
  ownCasIn,
  revocationOf,
  revokedIn,
} from "../../service/access/certificate_records.ts";
import { addCertificate } from "../../service/access/certificates.ts";
import { revokeRemovedHosts } from "../../service/access/removed_hosts.ts";
import type { Records } from "../../service/join/join_records.ts";
import { removalOf } from "../../store/mod.ts";
import type { BackgroundTask } from "../background_task.ts";
import type { PkiDirectory } from "./pki_directory.ts";

export interface HostCertificateOptions {
  readonly pki: PkiDirectory;
  /** Changes whenever the node has issued a certificate of root. */
  readonly issuedCount: () => number;
  /** Issues the certificate for a new key. */
  readonly replace: () => Promise<void>;
}

export function hostCertificateTask({ pki, issuedCount, replace }: HostCertificateOptions): BackgroundTask {
  const { cryptography } = pki;
  let handled: { readonly records: Records; readonly count: number } | null = null;
  /** The last removal of the user root that this process has answered with a new key. */
  let replacedAfter: number | undefined;
  return {
    failure: "cannot list or replace the certificate of root on this host",
    intervalMs: 250,
    async run(call) {
      const { node, access } = call.context;
      const { records } = node;
      const count = issuedCount();
      const { removed, ready } = node.view(0);
      if (removed || !ready || (handled?.records === records && handled.count === count)) return removed;
      const [pem = ""] = splitPem(pki.read("root.crt") ?? "");
      const own = cryptography.identityOf(pem);
      // During a join or a rotation, the files and the applied record may be at different CAs.
      if (own !== null && ownCasIn(records).some((ca) => cryptography.hasSigned(ca, pem))) {
        const host = { node: node.id, clusterId: node.clusterId, keyId: cryptography.keyIdOf(pem) };
        const isKeyRevoked = revokedIn(records).some((one) => one.host?.keyId === host.keyId);
        const removal = removalOf(records, rootRole)?.revision;
        const issuedAt = earliestIssueOf({ serial: own.serial, validFrom: own.from.getTime() });
        // A new key counts once it is listed, even if the clock of this host dates it before the removal.
        const hasEnded =
          removal !== replacedAfter && access.ended.isOfRemovedUser({ name: rootRole, issuedAt, keyId: host.keyId });
        const isListed = issuedIn(records).some(
          // A recovery keeps the certificate, and changes the id of the cluster.
          (one) => one.host?.clusterId === host.clusterId && certificateId(one) === certificateId(own),
        );
        if (isKeyRevoked || hasEnded || revocationOf(records, own) !== null) {
          await replace();
          replacedAfter = removal;
        } else if (!isListed) await addCertificate(call, pem, { ...host, removal });
      }
      handled = { records, count };
      return false;
    },
  };
}

/** Completes each removal that has not revoked the certificates of its host, such as the removal of a leader. */
export function removedHostsTask(): BackgroundTask {
  let handled: { readonly records: Records; readonly count: number } | null = null;
  return {
    failure: "cannot revoke the certificate of root on a removed host",
    intervalMs: 250,
    async run(call) {
      const { node } = call.context;
      if (!node.isEstablishedLeader(0)) return node.view(0).removed;
      const { records } = node;
      const count = node.status(0).members.retired.length;
      if (handled?.records !== records || handled.count !== count) await revokeRemovedHosts(call);
      handled = { records, count };
      return false;
    },
  };
}
