/** Makes the files beside the store usable for the next start. A repair or recovery replaces only the store itself. */
import type { X509Certificate } from "node:crypto";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { hasSigned } from "../net/tls/checks.ts";
import { parseKey, parseCertificates } from "../net/tls/inspect.ts";
import type { Server } from "../raft/mod.ts";
import { copyOwner, isEtcdMemberDirectory, readIdentity, rejectEtcdData, wrapFileErrors } from "../storage/mod.ts";
import { isSameAddress, joiningPath } from "../server/addresses.ts";
import { corruptPkiFiles } from "../server/managed/corrupt_pki.ts";
import { managedMember, PkiDirectory, readmeText } from "../server/managed/pki_directory.ts";
import { checkRecordedSecurity } from "../server/recorded_security.ts";
import { readCodecRecord } from "../server/replica/value_encoding.ts";
import { ProaError } from "../lib/errors.ts";

/** Throws the error of the next start if it concerns a file that only the operator can replace. Changes nothing. */
export function checkStartupFiles(data: string, operation: "repair" | "recovery"): void {
  rejectEtcdData(data);
  try {
    checkRecordedSecurity(data);
    readCodecRecord(data);
  } catch (error) {
    if (!(error instanceof ProaError) || error.code !== "DATA_CORRUPT") throw error;
    throw error.with({
      hint: `restore the file or delete it, and repeat the ${operation}; without the file, the node's next start needs all of its original flags`,
    });
  }
}

/**
 * Removes the unusable files that a start creates again. Call it with the directory lock, once the store is replaced.
 * `self` has the node's addresses according to that store.
 */
export function resetStartupFiles(data: string, self: Server | undefined): void {
  wrapFileErrors(`prepare ${data} for a start`, () => {
    rmSync(joiningPath(data), { force: true }); // the store lists the members
    for (const name of corruptFixtures(data)) rmSync(join(data, name));
    const pki = new PkiDirectory(data);
    if (!pki.has("README") && !pki.has("member.json")) return;
    if (!pki.has("README")) pki.write("README", readmeText);
    copyOwner(join(data, "pki"), pki.path("README"));
    // Without this file, the node issues its certificates from the CA in the store, as after a restore.
    if (!holds(() => isUsable(pki, data, self))) rmSync(pki.path("member.json"), { force: true });
  });
}

/** The certificates of etcd's `--auto-tls` that cannot be used. A start creates a missing one again. */
export function corruptFixtures(data: string): readonly string[] {
  return (isEtcdMemberDirectory(data) ? ["client", "peer"] : []).flatMap((side) => {
    const name = join("fixtures", side, "cert.pem");
    const [cert, key] = [join(data, name), join(data, "fixtures", side, "key.pem")];
    return existsSync(cert) && !holds(() => isSignedPair({ ca: cert, cert, key })) ? name : [];
  });
}

function isUsable(pki: PkiDirectory, data: string, self: Server | undefined): boolean {
  const member = managedMember(data);
  if (member === null) return true; // it is missing, or belongs to the cluster before a recovery
  if (member.cluster !== readIdentity(data)?.cluster || (self && !isSameAddress(member.self, self))) return false;
  return (
    corruptPkiFiles(pki).length === 0 &&
    pki.authority() !== null &&
    (["node", "root"] as const).every((name) => isSignedPair(pki.pathsOf(name)))
  );
}

function isSignedPair({ ca, cert, key }: Readonly<Record<"ca" | "cert" | "key", string>>): boolean {
  const [leaf] = certificatesIn(cert);
  if (leaf?.checkPrivateKey(parseKey(readFileSync(key, "utf8"), key)) !== true) return false;
  return certificatesIn(ca).some((authority) => hasSigned(authority, leaf));
}

function certificatesIn(path: string): readonly X509Certificate[] {
  return parseCertificates(readFileSync(path, "utf8"), path);
}

/** False also if `check` cannot parse a file. The errors of OpenSSL differ between runtimes. */
function holds(check: () => boolean): boolean {
  try {
    return check();
  } catch {
    return false;
  }
}
