/** Translates etcd's TLS flags. A restriction that cannot be enforced is refused. */
import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { readMaterial } from "../../../src/net/tls/files.ts";
import { certificateLifetimeMsDefault, validFor } from "../../../src/net/tls/member_certificate.ts";
import type { NodeTlsSettings } from "../../../src/net/tls/node_tls.ts";
import type { TlsRestrictions } from "../../../src/net/tls/restrictions.ts";
import { writeStateFile } from "../../../src/storage/mod.ts";
import { InvalidValueError } from "../../parser/command.ts";
import { choice, integer } from "../../parser/values.ts";
import { type EtcdFlags, etcdUsageError } from "./flags.ts";
import { dataDirectoryOf } from "./initial_cluster.ts";
import { memberUrl } from "./urls.ts";

/** The TLS of the `https` client and metrics listeners. As in etcd, a CA file alone makes certificates mandatory. */
export async function clientTlsOf(flags: EtcdFlags): Promise<NodeTlsSettings> {
  const { cert, key } = usesAutoTls(flags)
    ? selfSignedPaths(flags)
    : { cert: flags.text("cert-file"), key: flags.text("key-file") };
  if (cert === undefined || key === undefined)
    throw etcdUsageError("An https client or metrics URL requires --cert-file and --key-file, or --auto-tls");
  const ca = flags.text("trusted-ca-file") ?? null;
  const namesUser = flags.isOn("client-cert-auth");
  const restrictions = { ...(await restrictionsOf(flags, "client")), authenticatesUser: namesUser };
  if (ca === null && (namesUser || restrictions.hosts.length > 0 || restrictions.checkRevocation !== null))
    throw etcdUsageError(
      "--client-cert-auth, --client-cert-allowed-hostname and --client-crl-file require --trusted-ca-file",
    );
  return {
    cert,
    key,
    ca,
    mode: "required",
    clientCertificates: ca === null ? "optional" : "required",
    restrictions,
    hasSeparateClientCa: true,
  };
}

/** The TLS of an `https` peer port and of the service port. */
export async function peerTlsOf(flags: EtcdFlags): Promise<NodeTlsSettings> {
  const [cert, key, ca] = ["peer-cert-file", "peer-key-file", "peer-trusted-ca-file"].map((name) => flags.text(name));
  const hint = "members always verify each other; proa cert ca and proa cert node create certificates";
  if (cert === undefined && flags.isOn("peer-auto-tls")) throw etcdUsageError("--peer-auto-tls is not supported", hint);
  if (cert === undefined || key === undefined || ca === undefined)
    throw etcdUsageError(
      "An https peer URL requires --peer-cert-file, --peer-key-file and --peer-trusted-ca-file",
      hint,
    );
  if ((flags.text("peer-client-cert-file") ?? cert) !== cert || (flags.text("peer-client-key-file") ?? key) !== key) {
    throw etcdUsageError(
      "--peer-client-cert-file and --peer-client-key-file are not supported",
      "use one peer certificate with the key usages serverAuth and clientAuth",
    );
  }
  if (!flags.isOn("peer-client-cert-auth", true)) flags.notes.push("peer certificates are always verified");
  const restrictions = await restrictionsOf(flags, "peer");
  return { cert, key, ca, mode: "required", clientCertificates: "required", restrictions };
}

/** Refuses flags that demand certificates on a side that has no TLS listener. */
export function rejectUnenforceable(flags: EtcdFlags, side: "client" | "peer"): void {
  const required = side === "client" ? "client-cert-auth" : "peer-client-cert-auth";
  if (flags.isOn(required))
    throw etcdUsageError(`--${required} cannot be enforced on http URLs`, `use https in --listen-${side}-urls`);
}

/** For `--auto-tls`: returns a function that creates the certificate, unless it exists and is still valid. */
export function selfSignerOf(flags: EtcdFlags): (() => Promise<void>) | null {
  if (!usesAutoTls(flags)) return null;
  const paths = selfSignedPaths(flags);
  const years = flags.get("self-signed-cert-validity", integer(1, 1000)) ?? 1;
  const urls = ["listen-client-urls", "advertise-client-urls"].flatMap((name) => flags.list(name, memberUrl));
  return async () => {
    const known = existsSync(paths.cert) ? readMaterial({ ...paths, ca: null }).cert : undefined;
    if (known !== undefined && Date.parse(new X509Certificate(known).validTo) > Date.now()) return;
    const { issueCertificate, createCa } = await import("../../../src/net/tls/issue.ts");
    const validity = validFor(years * certificateLifetimeMsDefault);
    const ca = await createCa("etcd auto-tls", validity);
    const subject = { commonName: "etcd", hosts: [...new Set(urls.map(({ host }) => host))] };
    const { cert, key } = await issueCertificate(ca, { kind: "node", subject, validity });
    mkdirSync(dirname(paths.cert), { recursive: true, mode: 0o700 });
    writeStateFile(paths.key, key);
    writeStateFile(paths.cert, `${cert.trim()}\n${ca.cert}`);
  };
}

function usesAutoTls(flags: EtcdFlags): boolean {
  return flags.text("cert-file") === undefined && flags.isOn("auto-tls");
}

function selfSignedPaths(flags: EtcdFlags): { readonly cert: string; readonly key: string } {
  const directory = join(dataDirectoryOf(flags), "fixtures", "client");
  return { cert: join(directory, "cert.pem"), key: join(directory, "key.pem") };
}

async function restrictionsOf(flags: EtcdFlags, side: "client" | "peer"): Promise<TlsRestrictions> {
  // With a shared CA, a revoked client must not get in through the service port.
  const sharesCa = side === "peer" && flags.text("peer-trusted-ca-file") === flags.text("trusted-ca-file");
  const files = (sharesCa ? ["peer", "client"] : [side]).flatMap((name) => flags.text(`${name}-crl-file`) ?? []);
  const checks = await Promise.all(
    files.map(async (file) => (await import("../../../src/net/tls/revocation_list.ts")).revocationCheck(file)),
  );
  return {
    handshake: handshakeOf(flags),
    commonNames: side === "peer" ? flags.list("peer-cert-allowed-cn", String) : [],
    hosts: flags.list(`${side}-cert-allowed-hostname`, String),
    checkRevocation: checks.length === 0 ? null : (serial) => checks.flatMap((check) => check(serial) ?? [])[0] ?? null,
    needsServerUsage: side === "peer",
    authenticatesUser: true,
  };
}

function handshakeOf(flags: EtcdFlags): TlsRestrictions["handshake"] {
  const version = choice("tls1.2", "tls1.3");
  const suites = flags.list("cipher-suites", openSslName);
  const ciphers = suites.filter((suite) => suite !== null).join(":");
  const needsTls13 = flags.get("tls-min-version", version) === "tls1.3" || (suites.length > 0 && ciphers === "");
  const maxVersion = flags.get("tls-max-version", version) === "tls1.2" ? "TLSv1.2" : "TLSv1.3";
  if (needsTls13 && maxVersion === "TLSv1.2")
    throw etcdUsageError("--tls-max-version excludes everything that --tls-min-version and --cipher-suites allow");
  const isRestricted = needsTls13 || maxVersion === "TLSv1.2" || ciphers !== "";
  if (isRestricted && "deno" in process.versions)
    throw etcdUsageError("TLS versions and cipher suites cannot be restricted on Deno", "use the proa executable");
  return { minVersion: needsTls13 ? "TLSv1.3" : "TLSv1.2", maxVersion, ...(ciphers !== "" && { ciphers }) };
}

/** Null for the suites of TLS 1.3, which etcd cannot restrict either, and for obsolete suites that are never offered. */
function openSslName(suite: string): string | null {
  if (/^TLS_(?:AES|CHACHA20)_|^TLS_\w+_(?:RC4_128_SHA|3DES_EDE_CBC_SHA|CBC_SHA256)$/.test(suite)) return null;
  const known =
    /^TLS_(?:RSA_|(ECDHE_(?:RSA|ECDSA)_))WITH_(AES_(?:128_GCM_SHA256|256_GCM_SHA384|(?:128|256)_CBC_SHA)|CHACHA20_POLY1305)(?:_SHA256)?$/;
  const [, exchange = "", cipher] = known.exec(suite) ?? [];
  if (cipher === undefined) throw new InvalidValueError(`unknown cipher suite ${suite}`);
  return (exchange + cipher.replace("AES_", "AES").replace("_CBC", "")).replaceAll("_", "-");
}
