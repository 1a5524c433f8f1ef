/** Certificates for tests: an authority, what it signs, and one that a stranger has signed. Made once for each test file. */
import type { TlsCredentials, TlsMaterial } from "../../../src/net/tls/credentials.ts";
import { issueCertificate, createCa, type KeyPair, type Subject } from "../../../src/net/tls/issue.ts";

const dayMs = 24 * 3600_000;

/** In force from so many days before now until so many days after it. */
export function days(from: number, until: number): { readonly from: Date; readonly until: Date } {
  return { from: new Date(Date.now() + from * dayMs), until: new Date(Date.now() + until * dayMs) };
}

export class TestAuthority {
  private constructor(readonly pair: KeyPair) {}

  static async make(name = "test authority"): Promise<TestAuthority> {
    return new TestAuthority(await createCa(name, days(-60, 60)));
  }

  /** What one end of a connection needs, with a certificate that this authority has signed. */
  async issue(kind: "node" | "client", subject: Subject, validity = days(-1, 30)): Promise<TlsMaterial> {
    return { ca: this.pair.cert, ...(await issueCertificate(this.pair, { kind, subject, validity })) };
  }
}

/** A node of this machine. */
export const localNode: Subject = { commonName: "node 1", hosts: ["localhost", "127.0.0.1"] };

/** Credentials that a test can exchange. */
export function exchangeable(first: TlsMaterial): TlsCredentials & { material: TlsMaterial } {
  return {
    material: first,
    current() {
      return this.material;
    },
  };
}
