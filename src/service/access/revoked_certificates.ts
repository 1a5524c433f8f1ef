/** Decides whether a request uses a client certificate that the cluster has revoked. */
import type { ProaError } from "../../lib/errors.ts";
import type { ClientCertificate, ClientConnection } from "../../net/http/client_connection.ts";
import type { Revocations } from "../../net/http/types.ts";
import { serialOf } from "../../net/tls/serial_number.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import type { Records } from "../join/join_records.ts";
import { isMemberCertificate } from "./ca_trust.ts";
import type { Credentials } from "./caller.ts";
import { certificateIds, revokedRecordPrefix } from "./certificate_records.ts";
import { writeForwardedCertificates } from "./forwarded_certificates.ts";
import { clientRejected } from "./tls.ts";

export type PresentedCertificates = Pick<Credentials, "certificate" | "forwarded">;

const ids = new WeakMap<ClientCertificate, readonly string[]>();

export class RevokedCertificates implements Revocations {
  /** Never shrinks: the record of an expired certificate may be deleted while a connection with it is still open. */
  private readonly revoked = new Set<string>();
  private lastRead: Records | null = null;
  private readonly listeners = new Set<() => void>();

  constructor(private readonly node: Pick<NodeService, "records" | "onChange">) {
    let announced = 0;
    node.onChange(() => {
      this.readRecords();
      if (this.revoked.size === announced) return;
      announced = this.revoked.size;
      for (const listener of this.listeners) listener();
    });
  }

  onRevoked(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  isRevoked({ certificate }: ClientConnection): boolean {
    return certificate !== null && this.check({ certificate }) !== null;
  }

  /** The denial for a revoked certificate, as far as this node has applied the log; otherwise null. */
  check(credentials: PresentedCertificates): ProaError | null {
    this.readRecords();
    const { revoked } = this;
    if (revoked.size === 0) return null;
    const id = certificateIdsOf(credentials).find((one) => revoked.has(one) || revoked.has(serialIn(one)));
    if (id === undefined) return null;
    return clientRejected(
      `its certificate ${serialIn(id)} was revoked`,
      "ask an administrator for a new certificate: see proa help context export",
      "certificate_revoked",
    );
  }

  private readRecords(): void {
    const { records } = this.node;
    if (records === this.lastRead) return;
    this.lastRead = records;
    for (const { name } of records.list(revokedRecordPrefix)) this.revoked.add(name.slice(revokedRecordPrefix.length));
  }
}

/** The certificates of the connection and of the earlier hops, the nearest first. */
export function certificateIdsOf({ certificate, forwarded }: PresentedCertificates): readonly string[] {
  const own = certificate === undefined ? [] : idsOf(certificate);
  return forwarded === undefined ? own : [...own, ...forwarded.ids];
}

/** Appends the certificates of `credentials` to a delegation token. Null if there is neither. */
export function withCertificateIds(token: string | null, credentials: PresentedCertificates): string | null {
  return writeForwardedCertificates(token, certificateIdsOf(credentials));
}

/** Empty for a member of a cluster with its own CA, whose certificate ends with its membership. */
function idsOf(certificate: ClientCertificate): readonly string[] {
  let found = ids.get(certificate);
  if (found === undefined) {
    const named = { ...serialOf(certificate.serialNumber), issuer: certificate.issuer ?? "" };
    ids.set(certificate, (found = isMemberCertificate(certificate) ? [] : certificateIds(named)));
  }
  return found;
}

function serialIn(id: string): string {
  return id.slice(0, id.indexOf("-"));
}
