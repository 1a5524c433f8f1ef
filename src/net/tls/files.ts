/** Reads certificates and keys from their files, and finds those that are not named: beside the certificate, under their usual names. */
import { existsSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { ClientMaterial, TlsPaths } from "./credentials.ts";
import { readPemFile, tlsError } from "./pem.ts";

/** Names of authorities, as `proa cert ca` and secrets of Kubernetes have them, and others. */
const authorityNames = ["ca.crt", "ca.pem"];

/** `paths` with the key and the authorities that lie beside the certificate, where they are not named. */
export function completePaths({ ca, cert, key }: TlsPaths): TlsPaths {
  if (cert === null) return { ca, cert, key };
  const directory = dirname(cert);
  const stem = basename(cert).replace(/\.[^.]*$/, "");
  const beside = (names: readonly string[]): string | null =>
    names.map((name) => join(directory, name)).find((path) => path !== cert && existsSync(path)) ?? null;
  return { ca: ca ?? beside(authorityNames), cert, key: key ?? beside([`${stem}.key`, `${stem}-key.pem`]) };
}

/**
 * What is in the files of `paths`, which must be complete. A key may stand in the file of its certificate. Looks into no
 * certificate, which would take longer than a whole request: see checks.ts. Throws TLS_FAILED.
 */
export function readMaterial({ ca, cert, key }: TlsPaths): ClientMaterial {
  if (cert === null && key !== null)
    throw tlsError(`Cannot use the key in ${key} without its certificate`, {
      hint: "specify the certificate with --cert",
    });
  return {
    ...(ca === null ? {} : { ca: certificatesIn(ca, "--ca") }),
    ...(cert === null ? {} : { cert: certificatesIn(cert, "--cert"), key: keyIn(key ?? cert, cert) }),
  };
}

function certificatesIn(path: string, option: string): string {
  const { certificates } = readPemFile(path);
  if (certificates.length > 0) return certificates.join("");
  throw tlsError(`Cannot use ${path} for ${option}: it holds a key and no certificate`, {
    hint: "pass the key with --key",
  });
}

function keyIn(path: string, cert: string): string {
  const { keys } = readPemFile(path);
  const [key] = keys;
  if (key !== undefined) return key;
  const reason = path === cert ? "its private key is not in the file or next to it" : `there is no key in ${path}`;
  throw tlsError(`Cannot use the certificate in ${cert}: ${reason}`, {
    hint: "specify the file of the key with --key",
  });
}

/** A text that changes when one of the files does. */
export function stateOfFiles({ ca, cert, key }: TlsPaths): string {
  return [ca, cert, key].map((path) => (path === null ? "" : stateOf(path))).join(" ");
}

function stateOf(path: string): string {
  try {
    const { ino, size, mtimeMs } = statSync(path);
    return `${ino}/${size}/${mtimeMs}`;
  } catch {
    return "absent"; // or in a directory that may not be read: who reads the file says so
  }
}
