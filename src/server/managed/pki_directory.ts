/**
 * The directory `pki` in the data directory of a managed node, that is, a member of a cluster that has its own CA.
 *
 *     ca.crt, ca.key       the cluster's CA. A joining node receives the key through the log
 *     node.crt, node.key   this node
 *     root.crt, root.key   the administrator on this host
 *     member.json          the node's id and addresses. Written last: without it the other files do not count
 */
import { existsSync, rmSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { z } from "zod";
import { ProaError } from "../../lib/errors.ts";
import { certificateDetails, parseCertificate } from "../../net/tls/inspect.ts";
import type { CertificateRequest, KeyPair, Subject } from "../../net/tls/issue.ts";
import { newPrivateKey, publicKeyOf } from "../../net/tls/keys.ts";
import { validFor } from "../../net/tls/member_certificate.ts";
import { readStateFile, readStateJson, writeStateFile, readIdentity } from "../../storage/mod.ts";
import type { StartOptions } from "../settings.ts";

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
const managedFiles = ["member.json", "ca.crt", "ca.key", "node.crt", "node.key", "root.crt", "root.key"] as const;
type PkiFile = (typeof managedFiles)[number] | "README";

const caLifetimeMs = 20 * 365 * 86_400_000;

export async function newAuthority(cluster: string): Promise<KeyPair> {
  const { createCa } = await import("../../net/tls/issue.ts");
  return createCa(cluster, validFor(caLifetimeMs));
}

/** Methods that write require the lock of the data directory. */
export class PkiDirectory {
  constructor(private readonly data: string) {}

  path(file: PkiFile): string {
    return join(this.data, "pki", file);
  }

  has(file: PkiFile): boolean {
    return existsSync(this.path(file));
  }

  readMember(): MemberFile | null {
    return readStateJson(this.path("member.json"), memberFile);
  }

  writeMember(member: MemberFile): void {
    this.write("member.json", `${JSON.stringify({ format: 1, ...member })}\n`);
  }

  /** Replaces the files of an earlier or interrupted setup. */
  create(member: MemberFile, files: Partial<Record<PkiFile, string>>): void {
    this.rejectForeignFiles();
    this.write("README", "proa manages the files in this directory. See docs/operating/security.md.\n");
    for (const file of managedFiles) rmSync(this.path(file), { force: true });
    for (const [file, text] of Object.entries(files)) writeStateFile(join(this.data, "pki", file), text);
    this.writeMember(member);
  }

  /** Throws DATA_FOREIGN if the operator keeps other certificates under the same names. */
  rejectForeignFiles(): void {
    const foreign = this.has("README") ? undefined : managedFiles.find((file) => this.has(file));
    if (foreign === undefined) return;
    throw new ProaError("DATA_FOREIGN", `${this.path(foreign)} was not created by proa`, { hint: "move it elsewhere" });
  }

  write(file: PkiFile, text: string): void {
    writeStateFile(this.path(file), text);
  }

  /** Null until this node has the key of the CA. */
  authority(): KeyPair | null {
    const [cert, key] = [readStateFile(this.path("ca.crt")), readStateFile(this.path("ca.key"))];
    return cert === null || key === null ? null : { cert, key };
  }

  /**
   * Issues the certificate if it is missing, lacks a name, or has passed half of its lifetime. Returns whether it did.
   * The key is kept, so that a reader never sees a certificate and a key that do not match.
   */
  async renew(name: "node" | "root", subject: Subject, lifetimeMs: number): Promise<boolean> {
    const authority = this.authority();
    if (authority === null) return false;
    const [path, existingKey] = [this.path(`${name}.crt`), readStateFile(this.path(`${name}.key`))];
    if (existingKey !== null && isCurrent(path, subject, lifetimeMs)) return false;
    const key = existingKey ?? newPrivateKey();
    if (existingKey === null) {
      rmSync(path, { force: true });
      this.write(`${name}.key`, key);
    }
    const { signPublicKey } = await import("../../net/tls/issue.ts");
    const request: CertificateRequest = {
      kind: name === "node" ? "node" : "client",
      subject,
      validity: validFor(lifetimeMs),
    };
    this.write(`${name}.crt`, await signPublicKey(authority, publicKeyOf(key), request));
    return true;
  }
}

function isCurrent(path: string, { commonName, hosts = [] }: Subject, lifetimeMs: number): boolean {
  const pem = readStateFile(path);
  if (pem === null) return false;
  const { name, until, alternativeNames } = certificateDetails(parseCertificate(pem, path));
  const remainingMs = until.getTime() - Date.now();
  // More than a lifetime remains if the setting was lowered or the clock was set back.
  if (name !== commonName || remainingMs < lifetimeMs / 2 || remainingMs > lifetimeMs) return false;
  return hosts.map(alternativeNameOf).join() === alternativeNames.join();
}

function alternativeNameOf(host: string): string {
  if (isIP(host) === 0) return `DNS:${host}`;
  return `IP:${isIP(host) === 4 ? host : new URL(`http://[${host}]`).hostname.slice(1, -1)}`;
}

/** The member that a data directory belongs to; null unless it is the directory of a managed node. */
export function managedMember(data: string): MemberFile | null {
  const [member, identity] = [new PkiDirectory(data).readMember(), readIdentity(data)];
  if (member === null || identity === null) return member;
  return member.clusterId === identity.clusterId ? { ...member, self: { ...member.self, id: identity.nodeId } } : null;
}

/** Whether the flags or the directory call for a cluster with its own CA. */
export function isManaged({ data, managed }: StartOptions): boolean {
  return managed?.init === true || Boolean(managed?.token) || managedMember(data) !== null;
}
