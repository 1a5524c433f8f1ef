/** Checks the directory `pki` before a start renews the certificates in it. Changes nothing. */
import { join } from "node:path";
import { silentLogger } from "../../lib/logger.ts";
import { parseCertificate, parseKey } from "../../net/tls/inspect.ts";
import { NodeTls } from "../../net/tls/node_tls.ts";
import { splitPem } from "../../net/tls/pem.ts";
import { accessError, type CheckedDirectory, namesIn, readStateFile, rejectObstacles } from "../../storage/mod.ts";
import { PkiDirectory } from "../managed/pki_directory.ts";

const usedFiles = /^(member\.json|ca\.(history|superseded)|(ca|cross|node|root)\.(crt|key))$/;

/** Throws if the node may not read a file. */
export function checkPkiAccess(checked: CheckedDirectory): void {
  const folder = join(checked.directory, "pki");
  const names = namesIn(folder).filter((name) => usedFiles.test(name));
  rejectObstacles(names.flatMap((name) => accessError(checked, join(folder, name), "read") ?? []));
}

/** Throws unless the node has a usable certificate, or can issue one. */
export function checkPki(checked: CheckedDirectory): void {
  checkPkiAccess(checked);
  const pki = new PkiDirectory(checked.directory);
  if (pki.authority() === null) {
    new NodeTls({ ...pki.pathsOf("node"), mode: "required", clientCertificates: "required" }, silentLogger);
    return;
  }
  for (const cert of pki.trusted()) parseCertificate(cert, pki.path("ca.crt"));
  const cross = readStateFile(pki.path("cross.crt")) ?? "";
  if (cross !== "") parseCertificate(cross, pki.path("cross.crt"));
  for (const paths of [pki.pathsOf("node"), pki.pathsOf("root")]) {
    const [leaf] = splitPem(readStateFile(paths.cert) ?? "");
    const key = readStateFile(paths.key);
    if (leaf === undefined || key === null) continue; // the renewal replaces both
    parseCertificate(leaf, paths.cert);
    parseKey(key, paths.key);
  }
}
