/** The certificates of a local cluster with TLS. They are issued at the first start and renewed before they expire. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readSigner, writeAuthority, writeCertificate } from "../net/tls/authority_files.ts";
import { factsOf, parseCertificate } from "../net/tls/inspect.ts";
import { readPemFile } from "../net/tls/pem.ts";
import type { Layout } from "./layout.ts";
import type { ServerAddress } from "../api/server_list.ts";

const authorityDays = 3650;
const days = 365;
/** A start renews a certificate that expires within this many milliseconds. */
const remainingMsMin = 30 * 86_400_000;

/** Creates the missing files: the CA, a certificate for each node, and one for the user `admin`. */
export async function makeCertificates(
  { tlsDirectory: directory }: Layout,
  servers: readonly ServerAddress[],
): Promise<void> {
  if (!isGood(join(directory, "ca.crt")))
    await writeAuthority({ directory, name: "proa demo", days: authorityDays, isRenewal: true });
  const signer = readSigner(directory, { ca: null, key: null });
  const nodes = servers.map(({ id, replicate, service }) => ({
    kind: "node" as const,
    file: `node-${id}`,
    hosts: [...new Set([replicate.host, service.host, "localhost", "127.0.0.1", "::1"])],
  }));
  for (const { kind, file, hosts } of [...nodes, { kind: "client" as const, file: "admin", hosts: [] }]) {
    if (isGood(join(directory, `${file}.crt`))) continue;
    await writeCertificate(signer, { directory, kind, file, subject: { commonName: file, hosts }, days });
  }
}

function isGood(path: string): boolean {
  if (!existsSync(path)) return false;
  const [pem = ""] = readPemFile(path).certificates;
  return factsOf(parseCertificate(pem, path)).until.getTime() > Date.now() + remainingMsMin;
}
