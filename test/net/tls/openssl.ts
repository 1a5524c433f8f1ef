/** Certificates that `proa cert` does not issue: intermediate CAs, and certificates without names or key usages. */
import { execFileSync } from "../../helpers/child_process.ts";
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { missing } from "../../helpers/tools.ts";

export const lacksOpenssl = missing(["openssl"]);

export const asAuthority = ["basicConstraints=critical,CA:TRUE", "keyUsage=keyCertSign"];
export const forLoopback = ["subjectAltName=IP:127.0.0.1"];

export interface Issued {
  readonly cert: string;
  readonly key: string;
}

export interface Peculiarities {
  readonly commonName?: string;
  /** The arguments of `-newkey`. */
  readonly newKey?: string;
  /** Further options of `openssl req`. */
  readonly options?: readonly string[];
}

/** Writes `NAME.crt` and `NAME.key`. The certificate is self-signed if `issuer` is null. */
export function issue(
  directory: string,
  name: string,
  issuer: Issued | null,
  extensions: readonly string[],
  { commonName = name, newKey = "ec -pkeyopt ec_paramgen_curve:P-256", options = [] }: Peculiarities = {},
): Issued {
  const files = { cert: join(directory, `${name}.crt`), key: join(directory, `${name}.key`) };
  const args = [
    ...`req -x509 -config /dev/null -newkey ${newKey} -nodes`.split(" "),
    ...options,
    ...["-subj", `/CN=${commonName}`, "-keyout", files.key, "-out", files.cert],
    ...(issuer === null ? [] : ["-CA", issuer.cert, "-CAkey", issuer.key]),
    ...["subjectKeyIdentifier=hash", ...extensions].flatMap((extension) => ["-addext", extension]),
  ];
  execFileSync("openssl", args, { stdio: "pipe" });
  return files;
}

/** Appends the certificates of `issuers` to the certificate file of `leaf`. */
export function withChain(leaf: Issued, ...issuers: readonly Issued[]): Issued {
  for (const { cert } of issuers) appendFileSync(leaf.cert, readFileSync(cert));
  return leaf;
}
