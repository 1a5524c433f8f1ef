/**
 * The trust settings that OpenSSL appends to a `TRUSTED CERTIFICATE`: the usages for which a CA is trusted or rejected.
 * Only Node.js reads such a certificate, so this file applies and removes the settings for the other runtimes.
 */
import { onNode } from "../../lib/on_node.ts";
import { type Usage, usagesInList } from "./certificate_fields.ts";
import { childrenOf, type DerValue } from "./der.ts";
import { pemOf, tlsError } from "./pem.ts";

const tags = { sequence: 0x30, rejected: 0xa0 };

/** The CAs in the file `path` that may verify certificates for all `usages`. Throws TLS_FAILED if there is none. */
export function casFor(usages: readonly Usage[], certificates: readonly string[], path: string): readonly string[] {
  if (onNode) return certificates;
  const trusted = certificates
    .map(splitSettings)
    .filter(({ settings }) => usages.every((usage) => permits(settings, usage)));
  if (trusted.length > 0) return trusted.map(({ pem }) => pem);
  const needed = usages.map((usage) => `${usage}Auth`).join(" and ");
  throw tlsError(`Cannot use ${path}: its TRUSTED CERTIFICATE is not trusted for ${needed}`, {
    hint: "if you trust this CA, remove its trust settings: openssl x509 -in FILE -out ca.crt",
  });
}

export function withoutTrustSettings(pem: string): string {
  return splitSettings(pem).pem;
}

function splitSettings(pem: string): { readonly pem: string; readonly settings?: DerValue } {
  const content = Buffer.from(pem.replace(/-----[^-]+-----/g, ""), "base64");
  const [certificate, settings] = childrenOf({ content });
  if (certificate === undefined || settings?.tag !== tags.sequence) return { pem };
  const end = certificate.content.byteOffset + certificate.content.length - content.byteOffset;
  return { pem: pemOf({ label: "CERTIFICATE", base64: content.subarray(0, end).toString("base64") }), settings };
}

function permits(settings: DerValue | undefined, usage: Usage): boolean {
  const listed = (listTag: number): boolean | undefined => {
    const list = childrenOf(settings).find(({ tag }) => tag === listTag);
    return list && usagesInList(list).some((one) => one === usage || one === "any");
  };
  return listed(tags.sequence) !== false && listed(tags.rejected) !== true;
}
