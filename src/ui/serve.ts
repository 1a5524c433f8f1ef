/** The dashboard as an answer over HTTP: one document that loads nothing, and may talk only to the nodes of its cluster. */
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import type { PageRequest } from "../protocols/rest/page.ts";
import { ServerResponse } from "../net/http/response.ts";
import { bundle } from "./bundle.ts";

/** Made when the first browser asks. */
let compressed: Promise<Uint8Array> | null = null;

export async function servePage({ request: { headers, client }, servers }: PageRequest): Promise<ServerResponse> {
  const isCompressed = /\bgzip\b/.test(headers.get("accept-encoding") ?? "");
  const body = isCompressed ? await (compressed ??= promisify(gzip)(bundle.html)) : bundle.html;
  return new ServerResponse(body, {
    status: 200,
    headers: {
      ...pageHeaders(
        servers.map(({ service }) => service),
        client.isEncrypted ? "https" : "http",
      ),
      ...(isCompressed && { "content-encoding": "gzip" }),
    },
  });
}

/** The page as `proa ui` serves it: it connects only to that process. */
export function serveGatewayPage(): ServerResponse {
  return new ServerResponse(bundle.html.replace("<body>", "<body data-gateway>"), { headers: pageHeaders([], "http") });
}

function pageHeaders(services: readonly string[], scheme: string): Readonly<Record<string, string>> {
  return {
    "content-type": "text/html; charset=utf-8",
    "cache-control": "no-store",
    "content-security-policy": policy(services, scheme),
    "referrer-policy": "no-referrer",
  };
}

/** Scripts and styles are those of the bundle, by their digests. No text can become a part of the document. */
function policy(services: readonly string[], scheme: string): string {
  const nodes = services.filter((service) => /^[\w.:[\]-]+$/.test(service)).map((service) => `${scheme}://${service}`);
  return [
    "default-src 'none'",
    `script-src '${bundle.scriptDigest}'`,
    `style-src '${bundle.styleDigest}'`,
    "img-src data:",
    `connect-src 'self' ${nodes.join(" ")}`,
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join("; ");
}
