/** Certificates without cryptography: an identity and an issuer, as JSON in the frame of a PEM block. A key is a number. */
import { createHash } from "node:crypto";
import { assert } from "../../../lib/assert.ts";
import type { ClientCertificate } from "../../../net/http/client_connection.ts";
import type { ClientMaterial } from "../../../net/tls/credentials.ts";
import type { CertificateRequest, KeyPair, Subject } from "../../../net/tls/issue.ts";
import { splitPem } from "../../../net/tls/pem.ts";
import { normalSerial } from "../../../net/tls/serial_number.ts";
import type { CertificateIdentity, Cryptography } from "../../../service/join/cryptography.ts";

interface Certificate extends Subject {
  readonly kind: "ca" | "node" | "client";
  readonly serial: string;
  readonly publicKey: string;
  /** The public key of the signer. */
  readonly issuer: string;
  readonly from: number;
  readonly until: number;
}

/** Finds a private key in any bytes, such as those of a backup. */
export const privateKeyPattern = /private-key-\d+/;

export class SimCryptography implements Cryptography {
  /** Every certificate of the run, by its text. */
  private readonly issued = new Map<string, Certificate>();
  private keys = 0;

  constructor(private readonly wallTime: () => number) {}

  readonly newPrivateKey = (): string => `private-key-${++this.keys}`;
  readonly publicKeyOf = (key: string): string => key.replace("private-", "");
  readonly isUsableKey = (): boolean => true;
  readonly keyIdOf = (cert: string): string => this.parse(cert).publicKey;
  readonly idOfPublicKey = (publicKey: string): string => publicKey;
  readonly publicKeyIn = ({ chain: [leaf = ""] }: Pick<ClientCertificate, "chain">): string => this.keyIdOf(leaf);
  readonly fingerprintOf = (cert: string): string => createHash("sha256").update(cert).digest("hex");

  readonly chainLeadsTo = ([cert, ...issuers]: readonly string[], ca: string): boolean => {
    if (cert === undefined) return false;
    if (this.hasSigned(ca, cert)) return true;
    return issuers[0] !== undefined && this.hasSigned(issuers[0], cert) && this.chainLeadsTo(issuers, ca);
  };

  detailsOf(cert: string): ReturnType<Cryptography["detailsOf"]> {
    const { commonName: name, hosts = [], from, until } = this.parse(cert);
    const alternativeNames = hosts.map((host) => `${/^[a-z]/.test(host) ? "DNS" : "IP"}:${host}`);
    return { name, alternativeNames, from: new Date(from), until: new Date(until) };
  }

  identityOf(cert: string): CertificateIdentity | null {
    if (!this.issued.has(cert)) return null;
    const { kind, serial, issuer } = this.parse(cert);
    return { ...this.detailsOf(cert), serial, issuer, isCa: kind === "ca", isServer: kind === "node" };
  }

  isKeyOf(key: string, cert: string): boolean {
    return this.publicKeyOf(key) === this.keyIdOf(cert);
  }

  hasSigned(ca: string, cert: string): boolean {
    const { kind, publicKey } = this.parse(ca);
    return kind === "ca" && this.parse(cert).issuer === publicKey;
  }

  newAuthority(commonName: string): Promise<KeyPair> {
    const key = this.newPrivateKey();
    const cert = this.sign(key, { kind: "ca", commonName, publicKey: this.publicKeyOf(key), from: 0, until: 2 ** 42 });
    return Promise.resolve({ key, cert });
  }

  signAuthority(ca: KeyPair, cert: string): Promise<string> {
    return Promise.resolve(this.sign(ca.key, this.parse(cert)));
  }

  signPublicKey(ca: KeyPair, publicKey: string, request: CertificateRequest): Promise<string> {
    const { kind, subject, validity, serial } = request;
    const from = validity.from.getTime();
    const until = validity.until.getTime();
    return Promise.resolve(this.sign(ca.key, { ...subject, kind, publicKey, from, until }, serial));
  }

  /** A new key with a certificate that does not expire, as any holder of `caKey` can issue it. */
  issue(caKey: string, kind: "node" | "client", subject: Subject): KeyPair {
    const key = this.newPrivateKey();
    return {
      key,
      cert: this.sign(caKey, { ...subject, kind, publicKey: this.publicKeyOf(key), from: 0, until: 2 ** 42 }),
    };
  }

  /** One half of a handshake: the identity that an end proves to another end, which trusts `cas`. Null if it proves none. */
  verify({ cert = "", key = "" }: ClientMaterial, cas: string): ClientCertificate | null {
    const chain = splitPem(cert);
    const [leaf] = chain;
    if (leaf === undefined || !this.isKeyOf(key, leaf)) return null;
    const { kind, commonName, organizations = [], issuer, serial, from, until } = this.parse(leaf);
    const now = this.wallTime();
    if (now < from || now > until || !splitPem(cas).some((ca) => this.chainLeadsTo(chain, ca))) return null;
    const isServer = kind === "node";
    return {
      commonName,
      organizations,
      alternativeNames: this.detailsOf(leaf).alternativeNames,
      issuer,
      serialNumber: serial,
      keyId: this.keyIdOf(leaf),
      validFrom: from,
      expiresAt: until,
      chain,
      chainDigest: cert,
      isServer,
    };
  }

  /** Like {@link verify}, for an end that must be the node on `host`. */
  verifyNode(presented: ClientMaterial, cas: string, host: string): ClientCertificate | null {
    const certificate = this.verify(presented, cas);
    if (certificate?.isServer !== true) return null;
    return this.parse(certificate.chain[0] ?? "").hosts?.includes(host) === true ? certificate : null;
  }

  private sign(key: string, content: Omit<Certificate, "issuer" | "serial">, given?: string): string {
    const serial = given ?? normalSerial(`4${this.fingerprintOf(String(this.issued.size)).slice(0, 31)}`);
    const certificate = { ...content, serial, issuer: this.publicKeyOf(key) };
    const text = `-----BEGIN CERTIFICATE-----\n${JSON.stringify(certificate)}\n-----END CERTIFICATE-----\n`;
    this.issued.set(text, certificate);
    return text;
  }

  private parse(cert: string): Certificate {
    const certificate = this.issued.get(cert);
    assert(certificate !== undefined, "a certificate was never issued");
    return certificate;
  }
}
