/** Tracks the TLS connections of a node, so that the end of a CA also ends the connections that it has authenticated. */
import type { Socket } from "node:net";
import type { PeerCertificate, TLSSocket } from "node:tls";
import type { TlsCredentials } from "./credentials.ts";
import { chainLeadsTo } from "./checks.ts";
import { clientOf } from "./client_certificate.ts";
import { pemOf, splitPem } from "./pem.ts";

export class OpenConnections {
  /** The TLS socket is null until the handshake is complete. */
  private readonly sockets = new Map<Socket, TLSSocket | null>();

  constructor(private readonly credentials: TlsCredentials) {}

  /** Call it when the handshake begins, and the returned function when it is complete. */
  add(raw: Socket): (secure: TLSSocket) => void {
    this.sockets.set(raw, null);
    raw.once("close", () => this.sockets.delete(raw));
    return (secure) => {
      if (this.sockets.has(raw)) this.sockets.set(raw, secure);
      secure.once("close", () => this.sockets.delete(raw));
    };
  }

  /**
   * Closes the connections that depend on a CA which was deleted from the file. If the file has a new CA instead, they stay
   * open, because the other ends may not have their new certificates yet.
   */
  closeWithdrawn(previousCas: string): void {
    const before = splitPem(previousCas);
    const kept = splitPem(this.credentials.current().ca);
    const deleted = before.filter((ca) => !kept.includes(ca));
    if (deleted.length === 0 || kept.some((ca) => !before.includes(ca))) return;
    for (const [raw, secure] of this.sockets) {
      if (secure === null || secure.destroyed) continue;
      const chain = clientOf(secure).certificate?.chain ?? [];
      const isIssuer = (ca: string): boolean => chainLeadsTo(chain, ca);
      if (!deleted.some(isIssuer) || kept.some(isIssuer)) continue;
      secure.destroy();
      raw.destroy();
    }
  }

  /** Keeps the connections without a certificate, and those whose certificate, in PEM, is trusted. Aborts all handshakes. */
  closeUntrusted(isTrusted: (cert: string) => boolean): void {
    for (const [raw, secure] of this.sockets) {
      const presented = (secure?.getPeerCertificate() as Partial<PeerCertificate> | null | undefined)?.raw;
      if (secure !== null && presented === undefined) continue;
      const base64 = presented && Buffer.from(presented).toString("base64"); // on Deno, `raw` is a plain Uint8Array
      if (base64 !== undefined && isTrusted(pemOf({ label: "CERTIFICATE", base64 }))) continue;
      secure?.destroy();
      raw.destroy();
    }
  }
}
