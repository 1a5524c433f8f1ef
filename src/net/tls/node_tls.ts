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
import { checkMaterial } from "./checks.ts";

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

export class NodeTls {
  readonly settings: NodeTlsSettings;
  readonly credentials: WatchedFiles;
  readonly connections: OpenConnections;
  private readonly logger: Logger;

  /** Throws TLS_FAILED for certificates that cannot be used. A node without peers needs only a server certificate. */
  constructor(settings: NodeTlsSettings, logger: Logger, hasPeers: () => boolean = () => true) {
    const { hasSeparateClientCa = false, isUnverified = false } = settings;

    const paths = hasSeparateClientCa ? settings : completePaths(settings);
    this.settings = { ...settings, ...paths };
    this.logger = logger;
    const read = (): TlsMaterial => {
      const verifiesPeers = !isUnverified && hasPeers();
      const found = readMaterial(paths);
      const material = requireCompleteMaterial(found, verifiesPeers || settings.clientCertificates === "required");
      const { ca = "", ...own } = found;
      for (const part of hasSeparateClientCa && !verifiesPeers ? [{ ca }, own] : [found])
        checkMaterial(part, paths, verifiesPeers ? ["server", "client"] : ["server"]);
      return isUnverified ? { ...material, rejectUnauthorized: false } : material;
    };
    this.credentials = new WatchedFiles(paths, read, logger);
    this.connections = new OpenConnections(this.credentials);
    this.credentials.onReload = ({ ca }) => this.connections.closeWithdrawn(ca);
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
