/**
 * The directory `pki` in the data directory of a managed node, that is, a member of a cluster that has its own CA.
 *
 *     ca.crt, ca.key       the cluster's CA. A joining node receives the key through the log
 *     cross.crt            during a rotation: the new CA, signed by the old one
 *     ca.history           the fingerprints of all CAs that this node has had
 *     ca.superseded        the key id of the last CA that a rotation has made invalid for nodes
 *     node.crt, node.key   this node
 *     root.crt, root.key   the administrator on this host
 *     member.json          the node's id and addresses. Written last: without it the other files do not count
 */
import { existsSync } from "node:fs";
import { isIP } from "node:net";
import { basename, join } from "node:path";
import { z } from "zod";
import { ProaError } from "../../lib/errors.ts";
import type { KeyPair, Subject } from "../../net/tls/issue.ts";
import { validFor } from "../../net/tls/member_certificate.ts";
import { isRecord } from "../../lib/text/json.ts";
import {
  type DataFile,
  type DataFileName,
  dataFiles,
  dataPath,
  isDataFileName,
  jsonChecksum,
  readStateFile,
  readStateJson,
  readIdentity,
  removeStateFile,
  writeStateFiles,
} from "../../storage/mod.ts";
import type { StartOptions } from "../settings.ts";
import { splitPem } from "../../net/tls/pem.ts";
import { type Authority, replacedKeyIds } from "../../service/join/join_records.ts";
import { type Cryptography, x509Cryptography } from "../../service/join/cryptography.ts";
import { certificateHost } from "../../net/tls/names.ts";

const server = z.object({ id: z.int().positive(), replicate: z.string(), service: z.string() });
const memberFile = z.object({
  format: z.literal(1),
  cluster: z.string(),
  clusterId: z.string(),
  self: server,
  /** The members at the time of joining, used until the log arrives. Empty on a node that did not join. */
  seeds: z.array(server),
  /** Cleared once the node votes, so that it never undoes the demotion that begins its removal. */
  wantsPromotion: z.boolean(),
});

export type MemberFile = Omit<z.infer<typeof memberFile>, "format">;

type InPki<Name> = Name extends `pki/${infer File}` ? File : never;
export type PkiFile = InPki<DataFileName>;

/** The rows of the files in `pki`. */
export const pkiFiles: readonly (DataFile & { readonly file: PkiFile })[] = dataFiles.flatMap((row) => {
  const file = basename(row.name);
  return row.part === "pki" && isPkiFile(file) ? { ...row, file } : [];
});

const managedFiles = ["member.json", "ca.crt", "ca.key", "node.crt", "node.key", "root.crt", "root.key"] as const;

/** `README` marks the other files as created by proa. */
export const readmeText = "proa manages the files in this directory. Keep the files that end in .key secret.\n";

/** Everything outside the process that a node's certificates depend on. */
export interface PkiPorts {
  readonly files: {
    readonly exists: (path: string) => boolean;
    readonly read: typeof readStateFile;
    readonly write: typeof writeStateFiles;
    /** Ignores a missing file. */
    readonly remove: (path: string) => void;
  };
  readonly cryptography: Cryptography;
  /** Milliseconds since 1970. */
  wallTime(): number;
}

const systemPorts: PkiPorts = {
  files: {
    exists: existsSync,
    read: readStateFile,
    write: writeStateFiles,
    remove: removeStateFile,
  },
  cryptography: x509Cryptography,
  wallTime: () => Date.now(),
};

/** Methods that write require the lock of the data directory. */
export class PkiDirectory {
  readonly cryptography: Cryptography;

  constructor(
    private readonly data: string,
    readonly ports: PkiPorts = systemPorts,
  ) {
    this.cryptography = ports.cryptography;
  }

  path(file: PkiFile): string {
    return dataPath(this.data, `pki/${file}`);
  }

  /** The files with which this node, or the administrator on this host, connects. */
  pathsOf(name: "node" | "root"): Readonly<Record<"ca" | "cert" | "key", string>> {
    return { ca: this.path("ca.crt"), cert: this.path(`${name}.crt`), key: this.path(`${name}.key`) };
  }

  has(file: PkiFile): boolean {
    return this.ports.files.exists(this.path(file));
  }

  readMember(): MemberFile | null {
    // Format (0.5.0): member.json has no checksum.
    const isIntact = (json: unknown): boolean =>
      isRecord(json) && (json["checksum"] ?? jsonChecksum(json)) === jsonChecksum(json);
    const safeParse = (json: unknown): { readonly data?: MemberFile | undefined } =>
      isIntact(json) ? memberFile.safeParse(json) : {};
    return readStateJson(this.path("member.json"), { safeParse }, this.ports.files.read);
  }

  writeMember(member: MemberFile): void {
    const json = { format: 1, ...member };
    this.write("member.json", `${JSON.stringify({ ...json, checksum: jsonChecksum(json) })}\n`);
  }

  /** Replaces the files of an earlier or interrupted setup. */
  create(member: MemberFile, files: Partial<Record<PkiFile, string>>): void {
    this.rejectForeignFiles();
    this.write("README", readmeText);
    for (const file of [...managedFiles, "cross.crt", "ca.superseded"] as const)
      this.ports.files.remove(this.path(file));
    for (const [file, text] of Object.entries(files)) this.ports.files.write({ [join(this.data, "pki", file)]: text });
    this.writeMember(member);
  }

  /** Throws DATA_FOREIGN if the operator keeps other certificates under the same names. */
  rejectForeignFiles(): void {
    const foreign = this.has("README") ? undefined : managedFiles.find((file) => this.has(file));
    if (foreign === undefined) return;
    throw new ProaError("DATA_FOREIGN", `${this.path(foreign)} was not created by proa`, { hint: "move it elsewhere" });
  }

  /** Null if the file does not exist. */
  read(file: PkiFile): string | null {
    return this.ports.files.read(this.path(file));
  }

  write(file: PkiFile, text: string): void {
    this.ports.files.write({ [this.path(file)]: text });
  }

  /** Null until this node has the key of the CA. */
  authority(): KeyPair | null {
    const key = this.read("ca.key");
    const cert =
      key === null ? undefined : this.trusted().find((pem) => this.cryptography.isKeyOf(key, pem, this.path("ca.crt")));
    return key === null || cert === undefined ? null : { cert, key };
  }

  /** The certificates in `ca.crt`. */
  trusted(): readonly string[] {
    return splitPem(this.read("ca.crt") ?? "");
  }

  /**
   * Starts to sign with `authority`, and keeps trusting the present CAs until {@link trustOnly}. A crash at any point leaves
   * files that a node can start with.
   */
  adopt({ cert, key, previous }: Authority): void {
    if (previous === undefined) this.ports.files.remove(this.path("cross.crt"));
    else this.write("cross.crt", previous.crossCert);
    if (this.authority()?.key === key) return;
    this.trustOnly([cert, ...this.trusted()]);
    this.write("ca.key", key);
  }

  trustOnly(certs: readonly string[]): void {
    this.write(
      "ca.history",
      [...new Set([...this.history(), ...certs.map(this.cryptography.fingerprintOf)])].join("\n") + "\n",
    );
    this.write("ca.crt", certs.join(""));
  }

  /** From now on, `cert` is trusted only for clients. */
  supersede(cert: string): void {
    this.write("ca.superseded", `${this.cryptography.keyIdOf(cert)}\n`);
  }

  /** The trusted CAs that are valid for nodes; null if all are. The CA that this node signs with is always valid. */
  memberCas(): readonly string[] | null {
    const superseded = this.read("ca.superseded")?.trim();
    const trusted = this.trusted();
    if (superseded === undefined || trusted.length < 2) return null;
    const valid = trusted.filter(
      (cert) => this.cryptography.keyIdOf(cert) !== superseded || cert === this.authority()?.cert,
    );
    return valid.length < trusted.length ? valid : null;
  }

  /** The fingerprints of the present and former CAs. */
  history(): readonly string[] {
    const former = this.read("ca.history")?.match(/\w+/g) ?? [];
    return [...former, ...this.trusted().map(this.cryptography.fingerprintOf)];
  }

  /**
   * The CA according to these files, if they show a step of a rotation that `recorded` lacks; otherwise null. Only a log that
   * has lost entries stays behind the files.
   */
  newerAuthority(recorded: Authority): Authority | null {
    const own = this.authority();
    if (own === null) return null;
    const { cryptography } = this;
    const { keyIdOf, fingerprintOf } = cryptography;
    const trusted = this.trusted();
    const isTrusted = (cert: string): boolean => trusted.some((one) => keyIdOf(one) === keyIdOf(cert));
    const crossCert = this.read("cross.crt");
    const replaced = replacedKeyIds(recorded, cryptography);
    const { cert, previous, unknownTo = [] } = recorded;
    if (keyIdOf(own.cert) === keyIdOf(cert)) {
      // A node that has joined during the rotation does not trust the old CA yet, but has not superseded it either.
      const isSuperseded = previous !== undefined && this.read("ca.superseded")?.trim() === keyIdOf(previous.cert);
      const hasEnded = isSuperseded && crossCert === null && !isTrusted(previous.cert);
      return hasEnded ? { cert, key: own.key, unknownTo, ended: replaced } : null;
    }
    if (replaced.includes(keyIdOf(own.cert))) return null;
    const isRotating = crossCert !== null && cryptography.isKeyOf(own.key, crossCert, this.path("cross.crt"));
    const old = isRotating
      ? trusted.find((one) => one !== own.cert && cryptography.hasSigned(one, crossCert))
      : undefined;
    const overlap = isRotating && old !== undefined ? { previous: { cert: old, crossCert } } : {};
    if (old !== undefined && keyIdOf(old) === keyIdOf(cert)) return { ...own, unknownTo, ended: replaced, ...overlap };
    const hasEnded = !isTrusted(cert) && this.history().includes(fingerprintOf(cert));
    return hasEnded ? { ...own, unknownTo, ended: [keyIdOf(cert), ...replaced], ...overlap } : null;
  }

  /**
   * Issues the certificate if it is missing, lacks a name, comes from another CA, or has passed half of its lifetime.
   * Returns whether it did. The key is replaced only if it may have leaked: together with the CA, or with `isRevoked`.
   */
  async renew(
    name: "node" | "root",
    subject: Subject,
    lifetimeMs: number,
    { isRevoked = false } = {},
  ): Promise<boolean> {
    const authority = this.authority();
    if (authority === null) return false;
    const { cert: path, key: keyPath } = this.pathsOf(name);
    const { cryptography } = this;
    const now = new Date(this.ports.wallTime());
    const [leaf] = splitPem(this.read(`${name}.crt`) ?? "");
    const existingKey = this.read(`${name}.key`);
    const cross = this.read("cross.crt") ?? "";
    const chain = cross !== "" && cryptography.isKeyOf(authority.key, cross, this.path("cross.crt")) ? cross : "";
    const isUsable =
      !isRevoked &&
      leaf !== undefined &&
      existingKey !== null &&
      cryptography.isKeyOf(existingKey, leaf, path) &&
      cryptography.hasSigned(authority.cert, leaf);
    if (isUsable && isCurrent(cryptography.detailsOf(leaf, path), subject, lifetimeMs, now)) {
      this.write(`${name}.crt`, leaf + chain);
      return false;
    }
    const key = isUsable ? existingKey : cryptography.newPrivateKey();
    const kind = name === "node" ? "node" : "client";
    const validity = validFor(lifetimeMs, now);
    const cert = await cryptography.signPublicKey(authority, cryptography.publicKeyOf(key), {
      kind,
      subject,
      validity,
    });
    this.ports.files.write({ [keyPath]: key, [path]: cert + chain });
    return true;
  }
}

function isPkiFile(file: string): file is PkiFile {
  return isDataFileName(`pki/${file}`);
}

function isCurrent(
  { name, from, until, alternativeNames }: ReturnType<Cryptography["detailsOf"]>,
  { commonName, hosts = [] }: Subject,
  lifetimeMs: number,
  now: Date,
): boolean {
  if (from > now) return false;
  const remainingMs = until.getTime() - now.getTime();
  // More than a lifetime remains if the setting was lowered or the clock was set back.
  if (name !== commonName || remainingMs < lifetimeMs / 2 || remainingMs > lifetimeMs) return false;
  return hosts.map(certificateHost).map(alternativeNameOf).join() === alternativeNames.join();
}

function alternativeNameOf(host: string): string {
  return `${isIP(host) === 0 ? "DNS" : "IP"}:${host}`;
}

/** The member that a data directory belongs to; null unless it is the directory of a managed node. */
export function managedMember(data: string): MemberFile | null {
  const member = new PkiDirectory(data).readMember();
  const identity = readIdentity(data);
  if (member === null || identity === null) return member;
  return member.clusterId === identity.clusterId ? { ...member, self: { ...member.self, id: identity.nodeId } } : null;
}

/** Whether the flags or the directory call for a cluster with its own CA. */
export function isManaged({ data, managed }: StartOptions): boolean {
  return managed?.init === true || Boolean(managed?.token) || managedMember(data) !== null;
}
