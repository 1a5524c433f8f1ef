/** The TLS of a node: what it shows and trusts, whom it serves, and how it speaks to the other nodes while a cluster changes to TLS. */
import type { Listen } from "../http/stream.ts";
import type { Logger } from "../../lib/logger.ts";
import type { ClientMaterial, TlsCredentials, TlsMaterial, TlsPaths } from "./credentials.ts";
import { completePaths } from "./files.ts";
import { factsOf, parseCertificate } from "./inspect.ts";
import { listenWithTls } from "./listener.ts";
import { splitPem, tlsError } from "./pem.ts";
import { WatchedFiles } from "./watched_files.ts";

export interface NodeTlsSettings extends TlsPaths {
  /** `both` serves plain connections as well, and uses them to nodes that speak nothing else: for the time of a change. */
  readonly mode: "required" | "both";
  /** Whether clients must show a certificate. */
  readonly clientCertificates: "required" | "optional";
}

/** A certificate that a node uses, for metrics and checks. */
export interface UsedCertificate {
  readonly kind: "node" | "authority";
  readonly name: string;
  readonly path: string;
  readonly from: Date;
  readonly until: Date;
}

export class NodeTls {
  readonly settings: NodeTlsSettings;
  readonly credentials: TlsCredentials;
  private readonly logger: Logger;

  /** Throws TLS_FAILED for certificates that cannot be used. */
  constructor(settings: NodeTlsSettings, logger: Logger) {
    const paths = completePaths(settings);
    this.settings = { ...settings, ...paths };
    this.logger = logger;
    this.credentials = new WatchedFiles({ paths, usages: ["server", "client"], need: wholeMaterial, logger });
  }

  /**
   * Listens with TLS. Plain connections are let through where the node serves them, and with `answersPlain` always: so that
   * a protocol can say in its own words that it wants TLS.
   */
  listener(options: { readonly answersPlain: boolean; readonly protocols?: readonly string[] }): Listen {
    const { credentials, logger } = this;
    const acceptsPlain = options.answersPlain || this.settings.mode === "both";
    return listenWithTls({ credentials, acceptsPlain, protocols: options.protocols, logger });
  }

  /** The certificates in use at the moment. */
  certificates(): readonly UsedCertificate[] {
    const { ca, cert } = this.credentials.current();
    const describe =
      (kind: UsedCertificate["kind"], path: string | null) =>
      (pem: string): UsedCertificate => {
        const { name, from, until } = factsOf(parseCertificate(pem, path ?? ""));
        return { kind, name, path: path ?? "", from, until };
      };
    return [
      ...splitPem(cert).slice(0, 1).map(describe("node", this.settings.cert)),
      ...splitPem(ca).map(describe("authority", this.settings.ca)),
    ];
  }
}

function wholeMaterial({ ca, cert, key }: ClientMaterial): TlsMaterial {
  if (cert === undefined || key === undefined)
    throw tlsError("Cannot speak TLS without a certificate", {
      hint: "name it with --cert, as proa cert node has made it",
    });
  if (ca !== undefined) return { ca, cert, key };
  throw tlsError("Cannot speak TLS without the authority that has signed the certificates of the cluster", {
    hint: "name it with --ca, or put it beside the certificate as ca.crt",
  });
}
