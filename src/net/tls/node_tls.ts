/**
 * A node's TLS setup: its certificates, the clients that it accepts, and its peer connections during a migration to
 * TLS.
 */
import type { Listen } from "../http/stream.ts";
import type { Logger } from "../../lib/logger.ts";
import type { ClientMaterial, TlsMaterial, TlsPaths } from "./credentials.ts";
import { completePaths, readMaterial } from "./files.ts";
import { certificateDetails, parseCertificate, type CertificateDetails } from "./inspect.ts";
import { splitPem, tlsError } from "./pem.ts";
import type { TlsRestrictions } from "./restrictions.ts";
import { WatchedFiles } from "./watched_files.ts";
import { OpenConnections } from "./open_connections.ts";
import { listenWithTls } from "./terminator.ts";
import { checkLoadable, checkMaterial } from "./checks.ts";
import type { Usage } from "./certificate_fields.ts";
import { reportInternalError } from "../http/failure_boundary.ts";

/** The TLS settings of a node. */
export interface NodeTlsSettings extends TlsPaths {
  /** `both` is for a migration: it also accepts plain connections, and uses them for nodes without TLS. */
  readonly mode: "required" | "both";
  /** Whether clients must present a certificate. */
  readonly clientCertificates: "required" | "optional";
  readonly restrictions?: TlsRestrictions;
  /** Whether `ca` is the CA of the clients only. It is then not looked for beside `cert`, and need not have signed it. */
  readonly hasSeparateClientCa?: boolean;
  /** Whether TLS only encrypts. Peers then accept each other with any certificate, as with etcd's `--peer-auto-tls`. */
  readonly isUnverified?: boolean;
}

/** A certificate that a node uses, for metrics and checks. */
export interface UsedCertificate extends Pick<CertificateDetails, "name" | "from" | "until"> {
  readonly kind: "node" | "authority";
}

interface Requirements {
  readonly verifiesPeers: boolean;
  /** Whether the CA file must also hold the CA of this node's certificate. */
  readonly isSignedByCa: boolean;
  readonly usages: readonly Usage[];
}

export class NodeTls {
  readonly settings: NodeTlsSettings;
  readonly credentials: WatchedFiles;
  readonly connections: OpenConnections;
  private readonly logger: Logger;
  /** The content of the files in use; null until they have been read. */
  private found: ClientMaterial | null = null;
  private warnsOfRefusal = false;

  /** Throws TLS_FAILED for certificates that cannot be used. A node without peers needs only a server certificate. */
  constructor(
    settings: NodeTlsSettings,
    logger: Logger,
    private readonly hasPeers: () => boolean = () => true,
  ) {
    const { hasSeparateClientCa = false, isUnverified = false } = settings;

    const paths = hasSeparateClientCa ? settings : completePaths(settings);
    this.settings = { ...settings, ...paths };
    this.logger = logger;
    const read = (): TlsMaterial => {
      const { verifiesPeers, isSignedByCa, usages } = this.requirements();
      const found = readMaterial(paths, isSignedByCa ? ["server", "client"] : ["client"]);
      const material = requireCompleteMaterial(found, verifiesPeers || settings.clientCertificates === "required");
      const { ca = "", ...own } = found;
      for (const part of isSignedByCa ? [found] : [{ ca }, own]) checkMaterial(part, paths, usages);
      let isUnloadable = false;
      try {
        checkLoadable(own, paths);
      } catch (error) {
        if (this.found !== null) throw error; // a reload keeps the previous files
        // A node starts with such a certificate, which it may never need.
        isUnloadable = true;
      }
      this.found = found;
      return { ...material, ...(isUnverified && { rejectUnauthorized: false }), ...(isUnloadable && { isUnloadable }) };
    };
    this.credentials = new WatchedFiles(paths, read, logger);
    this.connections = new OpenConnections(this.credentials);
    this.credentials.onReload = ({ ca }) => {
      this.connections.closeWithdrawn(ca);
      if (this.warnsOfRefusal) void this.warnOfRefusal();
    };
  }

  /** What the certificate must be valid for at the moment. */
  private requirements(): Requirements {
    const { hasSeparateClientCa = false, isUnverified = false } = this.settings;
    const verifiesPeers = !isUnverified && this.hasPeers();
    const usages: readonly Usage[] = verifiesPeers ? ["server", "client"] : ["server"];
    return { verifiesPeers, isSignedByCa: verifiesPeers || !hasSeparateClientCa, usages };
  }

  /**
   * Logs why the TLS library refuses this node's certificate, now and after each reload. This is no error, because
   * clients and peers with another library may accept the certificate. Never rejects.
   */
  async warnOfRefusal(): Promise<void> {
    this.warnsOfRefusal = true;
    const { isSignedByCa, usages } = this.requirements();
    const { ca, ...own } = this.found ?? {};
    const material = isSignedByCa && ca !== undefined ? { ca, ...own } : own;
    try {
      const { findRefusal } = await import("./trial_handshake.ts");
      for (const usage of usages) {
        const refusal = await findRefusal(material, this.settings, usage);
        if (refusal === null) continue;
        const fields = { reason: refusal.message, hint: refusal.hint ?? null };
        return this.logger.log("warn", "proa's clients and peers will refuse this node's certificate", fields);
      }
    } catch (error) {
      reportInternalError("certificate", error);
    }
  }

  listener(protocols?: readonly string[]): Listen {
    const { credentials, connections, logger } = this;
    return listenWithTls({ credentials, connections, protocols, restrictions: this.settings.restrictions, logger });
  }

  /** The certificates in use at the moment. */
  certificates(): readonly UsedCertificate[] {
    const { ca, cert } = this.credentials.current();
    const describe = (kind: UsedCertificate["kind"], pem: string): UsedCertificate => {
      const { name, from, until } = certificateDetails(parseCertificate(pem, ""));
      return { kind, name, from, until };
    };
    return [describe("node", cert), ...splitPem(ca).map((pem) => describe("authority", pem))];
  }
}

function requireCompleteMaterial(material: ClientMaterial, needsCa: boolean): TlsMaterial {
  const { ca, cert, key } = material;
  if (cert === undefined || key === undefined)
    throw tlsError("TLS requires a certificate", {
      hint: "issue one with proa cert node, and pass it with --cert",
    });
  if (ca !== undefined) return { ...material, ca, cert, key };
  // An empty list would select the system trust store. The node's own certificate has signed nothing.
  if (!needsCa) return { ca: splitPem(cert)[0] ?? cert, cert, key };
  throw tlsError("TLS requires the cluster's CA certificate", {
    hint: "pass it with --ca, or put it next to the certificate as ca.crt",
  });
}
