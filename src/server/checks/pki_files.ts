/** Checks the directory `pki` before a start renews the certificates in it. Changes nothing. */
import { join } from "node:path";
import { ProaError } from "../../lib/errors.ts";
import { silentLogger } from "../../lib/logger.ts";
import { quoteWord } from "../../lib/shell_quote.ts";
import { parseCertificate, parseKey } from "../../net/tls/inspect.ts";
import { NodeTls } from "../../net/tls/node_tls.ts";
import { splitPem } from "../../net/tls/pem.ts";
import { accessError, type CheckedDirectory, namesIn, readStateFile, rejectObstacles } from "../../storage/mod.ts";
import { PkiDirectory } from "../managed/pki_directory.ts";

const usedFiles = /^(member\.json|ca\.(history|superseded)|(ca|cross|node|root)\.(crt|key))$/;

/** Throws if the node may not read a file, or if its CA is corrupt. */
export function checkPkiAccess(checked: CheckedDirectory): void {
  const folder = join(checked.directory, "pki");
  const names = namesIn(folder).filter((name) => usedFiles.test(name));
  rejectObstacles(names.flatMap((name) => accessError(checked, join(folder, name), "read") ?? []));
  withHint(caHintFor(folder), () => new PkiDirectory(checked.directory).authority());
}

/** Throws unless the node has a usable certificate, or can issue one. */
export function checkPki(checked: CheckedDirectory): void {
  checkPkiAccess(checked);
  const folder = join(checked.directory, "pki");
  const pki = new PkiDirectory(checked.directory);
  const caHint = caHintFor(folder);
  if (pki.authority() === null) {
    const paths = pki.pathsOf("node");
    withHint(caHint, () => new NodeTls({ ...paths, mode: "required", clientCertificates: "required" }, silentLogger));
    return;
  }
  for (const cert of pki.trusted()) withHint(caHint, () => parseCertificate(cert, pki.path("ca.crt")));
  const cross = readStateFile(pki.path("cross.crt")) ?? "";
  if (cross !== "") parseCertificate(cross, pki.path("cross.crt"));
  for (const paths of [pki.pathsOf("node"), pki.pathsOf("root")]) {
    const [leaf] = splitPem(readStateFile(paths.cert) ?? "");
    const key = readStateFile(paths.key);
    const hint = `the next start issues a new key and certificate after: rm ${quoteWord(paths.key)}`;
    const isPair =
      leaf !== undefined &&
      key !== null &&
      withHint(hint, () => parseCertificate(leaf, paths.cert).checkPrivateKey(parseKey(key, paths.key)));
    if (!isPair) rejectObstacles([accessError(checked, folder, "folder")]); // the renewal replaces both files
  }
}

function caHintFor(folder: string): string {
  return (
    "copy pki/ca.crt and pki/ca.key from another member. If this node is the only member, move " +
    `${quoteWord(folder)} elsewhere and start the node with --init, which restores the CA from its data`
  );
}

/** Replaces the hints of the TLS readers, which assume certificates that the operator manages. */
function withHint<T>(hint: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw error instanceof ProaError ? error.with({ hint }) : error;
  }
}
