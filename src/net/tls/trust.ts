/**
 * Decides which CAs one end of a connection trusts. A chain may end at any of them, whether it is a root or not. By
 * default, the runtimes trust only the public CAs that are built into them, so this file reads the system trust store.
 */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { delimiter, join } from "node:path";
import process from "node:process";
import { orNull } from "../../lib/system_errors.ts";
import type { ClientMaterial } from "./credentials.ts";
import { pemOf } from "./pem.ts";

/** The first bundle that exists is used: Debian and Arch, Fedora and RHEL, openSUSE, then Alpine and macOS. */
const bundles = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];
const directories = ["/etc/ssl/certs", "/etc/pki/tls/certs"];

/** Trusts exactly the certificates in `ca`. */
export function trustOnly(ca: string): ClientMaterial {
  return { ca, allowPartialTrustChain: true };
}

/** Adds the system trust store to material without a CA. Only for verifying servers, never clients or peers. */
export function withSystemTrust(material: ClientMaterial): ClientMaterial {
  const ca = material.ca === undefined ? systemCaCertificates() : null;
  return ca === null ? material : { ...material, ...trustOnly(ca) };
}

/**
 * The CAs of the system and of the runtime, in PEM; null on Deno. As in OpenSSL and Go, `SSL_CERT_FILE` replaces the
 * bundle, `SSL_CERT_DIR` replaces the directories, and unreadable files are skipped.
 */
export function systemCaCertificates(): string | null {
  // Deno has its own switch for the system's CAs. A list from here would drop the CAs of `deno run --cert`.
  if ("Deno" in globalThis) return null;
  // Loaded here, because every client imports this file and most do not use TLS.
  const { getCACertificates } = process.getBuiltinModule("node:tls");
  const { SSL_CERT_FILE: file = "", SSL_CERT_DIR: list = "", NODE_EXTRA_CA_CERTS = "" } = process.env;
  const files = [
    file === "" ? (bundles.find((path) => existsSync(path)) ?? "") : file,
    ...(list === "" ? directories : list.split(delimiter).filter((path) => path !== "")).flatMap(filesIn),
    NODE_EXTRA_CA_CERTS,
  ].filter((path) => path !== "");
  const hasKeychain = process.platform === "darwin" || process.platform === "win32";
  const keychain = hasKeychain ? getCACertificates("system") : [];
  const builtIn = certificatesIn(getCACertificates("default"));
  const added = [...certificatesIn([...files.map(textOf), ...keychain])].filter((base64) => !builtIn.has(base64));
  return [...builtIn, ...added.filter(isCertificate)].map((base64) => pemOf({ label: "CERTIFICATE", base64 })).join("");
}

function filesIn(directory: string): readonly string[] {
  return orNull(() => readdirSync(directory).map((name) => join(directory, name))) ?? [];
}

function textOf(path: string): string {
  return orNull(() => (statSync(path).isFile() ? readFileSync(path, "latin1") : null)) ?? "";
}

/** The distinct certificates in PEM texts, each in Base64. */
function certificatesIn(texts: readonly string[]): ReadonlySet<string> {
  const blocks = texts.join("\n").matchAll(/-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----/g);
  return new Set([...blocks].map(([, content = ""]) => content.replace(/\s/g, "")));
}

/** The TLS libraries ignore all certificates that follow a corrupt certificate. */
function isCertificate(base64: string): boolean {
  const { X509Certificate } = process.getBuiltinModule("node:crypto");
  try {
    return new X509Certificate(pemOf({ label: "CERTIFICATE", base64 })).raw.length > 0;
  } catch {
    return false;
  }
}
